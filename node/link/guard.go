// Package link is how the members of a group reach each other: the cluster port,
// mutual TLS on every connection, and the frames that most of them carry.
//
// It knows who may connect. It must not know what is said: each protocol is served
// by whoever is entered for it in Port.Serve.
package link

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/pki"
)

// The cluster port carries several kinds of connections, told apart by ALPN,
// so that a large snapshot never stands in the way of a vote or a read.
const (
	ProtoRaft   = "parlor-raft/1"   // raft's own
	ProtoWrites = "parlor-writes/1" // a follower's proposals, one way
	ProtoCalls  = "parlor-calls/1"  // questions and answers between members
	ProtoSeed   = "parlor-state/1"  // the table, for a member whose own is no good
	ProtoJoin   = "parlor-join/1"   // the only one that needs no certificate
)

// Guard makes the TLS configurations of a member and decides whom it talks to.
type Guard struct {
	ClusterID string
	Ring      *pki.Keyring
	Removed   func(nodeID string) bool // was that member taken out of the group?
	Clocks    func() []time.Time       // what time it is, by each clock that may be right
	Longest   time.Duration            // that a connection lives
	Names     *Names                   // finds members that go by host names
	// Mint gives a certificate of this member by the authority whose
	// fingerprint begins with pin, for a new member that knows only that one.
	Mint func(pin string) (*tls.Certificate, error)

	lines lines
}

// Server is the configuration of the cluster port. Certificates are those that
// count at the time of each handshake.
func (g *Guard) Server() *tls.Config {
	members := &tls.Config{
		MinVersion:     tls.VersionTLS13,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &g.Ring.Credentials().Cert, nil },
		NextProtos:     []string{ProtoRaft, ProtoWrites, ProtoCalls, ProtoSeed},
		ClientAuth:     tls.RequireAnyClientCert, // verified below, against our authorities only
		VerifyConnection: func(cs tls.ConnectionState) error {
			_, err := g.verify(cs, x509.ExtKeyUsageClientAuth)
			return err
		},
		SessionTicketsDisabled: true, // a resumed session would outlive a removal
	}
	joiners := &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			creds := g.Ring.Credentials()
			pin, named := strings.CutSuffix(hello.ServerName, pinSuffix)
			if !named || strings.HasPrefix(creds.IssuedBy(), pin) {
				return &creds.Cert, nil
			}
			if cert, err := g.Mint(pin); err == nil {
				return cert, nil
			}
			return &creds.Cert, nil // the new member will say what is wrong with it
		},
		NextProtos:             []string{ProtoJoin},
		SessionTicketsDisabled: true,
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if slices.Contains(hello.SupportedProtos, ProtoJoin) {
				return joiners, nil
			}
			return members, nil
		},
	}
}

// A new member names the authority that its token pins as the server name, so
// that it can be shown a certificate of that one while there are two.
const (
	pinSuffix = ".ca.parlor"
	pinDigits = 32
)

// PinnedName is the server name with which a new member asks for an authority.
func PinnedName(fingerprint string) string { return fingerprint[:pinDigits] + pinSuffix }

// client is the configuration for a connection to a member; an empty id
// accepts whichever member answers.
func (g *Guard) client(proto, nodeID string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &g.Ring.Credentials().Cert, nil
		},
		NextProtos:         []string{proto},
		InsecureSkipVerify: true, // members are known by id, not by host name: verified below
		VerifyConnection: func(cs tls.ConnectionState) error {
			peer, err := g.verify(cs, x509.ExtKeyUsageServerAuth)
			if err != nil {
				return err
			}
			if nodeID != "" && peer != nodeID {
				return fault.New(fault.Unreachable, "at that address is member "+peer+", not "+nodeID)
			}
			if cs.NegotiatedProtocol != proto {
				return errors.New("the peer does not speak " + proto)
			}
			return nil
		},
	}
}

// verify tells which member of our group is at the other end.
func (g *Guard) verify(cs tls.ConnectionState, usage x509.ExtKeyUsage) (nodeID string, err error) {
	if len(cs.PeerCertificates) == 0 {
		return "", errors.New("the peer has no certificate")
	}
	leaf := cs.PeerCertificates[0]
	cluster, node, err := pki.MemberOf(leaf)
	if err != nil {
		return "", err
	}
	if cluster != g.ClusterID {
		return "", fault.New(fault.WrongCluster, fmt.Sprintf("the peer is a member of group %s, this is group %s", cluster, g.ClusterID))
	}
	if err := g.verifyChain(leaf, usage); err != nil {
		return "", err
	}
	// A removed member may still call, and is told that it was removed.
	if g.Removed(node) && cs.NegotiatedProtocol != ProtoCalls {
		return "", fault.New(fault.Removed, "member "+node+" was removed from the group")
	}
	return node, nil
}

// verifyChain checks that one of our authorities has made a certificate, and
// that it counts now. A machine whose clock is years off must not leave the
// group for that: the group's own time is asked as well.
func (g *Guard) verifyChain(leaf *x509.Certificate, usage x509.ExtKeyUsage) error {
	var err error
	for _, at := range g.Clocks() {
		_, err = leaf.Verify(x509.VerifyOptions{Roots: g.Ring.Credentials().Pool, KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: at})
		if err == nil {
			return nil
		}
	}
	const remedy = "; if that member was away for long, stop it and run there: parlor cert renew --server HOST:PORT --token TOKEN"
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("the peer's certificate is by an authority that this member does not trust: %w%s", err, remedy)
	case errors.As(err, new(x509.CertificateInvalidError)):
		return fmt.Errorf("the peer's certificate (%s to %s) does not count now: %w%s", leaf.NotBefore.UTC().Format(time.RFC3339), leaf.NotAfter.UTC().Format(time.RFC3339), err, remedy)
	}
	return fmt.Errorf("checking the peer's certificate: %w", err)
}

// Still checks a connection again that was let in: its peer's certificate may
// have ended since, or we may trust its authority no more.
func (g *Guard) Still(cs tls.ConnectionState) error {
	if cs.NegotiatedProtocol == ProtoJoin || len(cs.PeerCertificates) == 0 {
		return nil
	}
	return g.verifyChain(cs.PeerCertificates[0], x509.ExtKeyUsageAny)
}

// PeerID tells who is at the other end of a connection that was let in.
func PeerID(cs tls.ConnectionState) string {
	if len(cs.PeerCertificates) == 0 {
		return ""
	}
	_, id, err := pki.MemberOf(cs.PeerCertificates[0])
	if err != nil {
		return ""
	}
	return id
}
