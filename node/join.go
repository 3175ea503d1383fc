package node

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/google/uuid"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/link"
	"github.com/parlorchat/parlor/node/pki"
	"github.com/parlorchat/parlor/storage/command"
)

// Joining gets a new member its certificate, and nothing else: the group does
// not know of it until it starts and announces itself (membership.go). So a
// join that breaks off half-way leaves nothing behind anywhere.

const (
	joinLimit   = 64 << 10
	joinTimeout = 15 * time.Second
	joinsAtOnce = 8
)

// joinRequest is what a new member sends once it knows the group by its
// fingerprint.
type joinRequest struct {
	TokenID string `json:"token_id"`
	Secret  string `json:"secret"`
	NodeID  string `json:"node_id"`
	CSR     []byte `json:"csr"`     // DER
	Version string `json:"version"` // of the program
	// Levels is the feature levels that the program supports.
	Levels command.LevelRange `json:"levels,omitzero"`
	// Renew asks for another certificate of a member that the group may have
	// already: one that was away while its own ended or lost its authority.
	Renew bool `json:"renew,omitempty"`

	// Not sent:
	cluster string // address that the new member is to be reached at
	hidden  error  // why other machines would not reach it by that name; nil: they would
}

type joinAnswer struct {
	ClusterID string            `json:"cluster_id"`
	Trusted   [][]byte          `json:"trusted"`  // authorities, DER
	Revision  uint64            `json:"revision"` // of the group's authorities
	Cert      []byte            `json:"cert"`     // DER
	Peers     map[string]string `json:"peers"`
	Level     int               `json:"level,omitempty"` // the group's feature level
}

// Joined tells what a join has made.
type Joined struct {
	ClusterID string `json:"cluster_id"`
	NodeID    string `json:"node_id"`
	Cluster   string `json:"cluster"` // address of the cluster port
}

// Join makes the data folder that of a new member of an existing group. server
// is the cluster address of any member. The folder must belong to nobody; if
// Join fails, it still does, but AwaitsState. The member takes part from its first Start
// on, without a vote until it has caught up.
func Join(ctx context.Context, opts Options, server, tokenText string) (Joined, error) {
	opts = opts.withDefaults()
	if err := opts.check(); err != nil {
		return Joined{}, err
	}
	lock, err := folder.Claim(opts.Dir)
	if err != nil {
		return Joined{}, err
	}
	defer lock.Close()
	id, err := joinInto(ctx, opts, server, tokenText)
	if err != nil {
		return Joined{}, err
	}
	return Joined{ClusterID: id.ClusterID, NodeID: id.NodeID, Cluster: id.Cluster}, nil
}

func joinInto(ctx context.Context, opts Options, server, tokenText string) (folder.Identity, error) {
	// First: whatever goes wrong from here on, nobody must take the folder for one in
	// which a group may form by itself.
	id := folder.Identity{Format: 1, State: folder.StateJoining, NodeID: uuid.NewString(), Listen: opts.Listen}
	if err := id.Write(opts.Dir); err != nil {
		return folder.Identity{}, err
	}
	t, err := parseToken(tokenText)
	if err != nil {
		return folder.Identity{}, err
	}
	if id.Cluster, err = chooseAddress(opts); err != nil {
		return folder.Identity{}, err
	}
	creds, answer, err := askForCertificate(ctx, server, t, joinRequest{
		NodeID: id.NodeID, Version: opts.Version, Levels: opts.Table.Levels(), cluster: id.Cluster, hidden: CheckName(ctx, id),
	})
	if err != nil {
		return folder.Identity{}, err
	}
	if err := creds.Store(filepath.Join(opts.Dir, folder.Certificates)); err != nil {
		return folder.Identity{}, err
	}
	id.State, id.ClusterID, id.Peers, id.Level = folder.StateMember, answer.ClusterID, answer.Peers, answer.Level
	return id, id.Write(opts.Dir) // last: until then the folder belongs to nobody
}

// RenewBy gets a member that is not running another certificate from the
// group, as a new member gets its first: one that was away for so long that its
// own has ended, or that the group has replaced its authority. server is the
// cluster address of any member.
func RenewBy(ctx context.Context, dir, server, tokenText string) (MemberCert, error) {
	t, err := parseToken(tokenText)
	if err != nil {
		return MemberCert{}, err
	}
	id, err := folder.Inspect(dir)
	if err != nil {
		return MemberCert{}, err
	}
	lock, err := folder.Lock(dir)
	if err != nil {
		return MemberCert{}, err
	}
	defer lock.Close()
	creds, answer, err := askForCertificate(ctx, server, t, joinRequest{NodeID: id.NodeID, Renew: true})
	if err != nil {
		return MemberCert{}, err
	}
	if answer.ClusterID != id.ClusterID {
		return MemberCert{}, fault.New(fault.WrongCluster, fmt.Sprintf("%s belongs to group %s, the token to group %s", dir, id.ClusterID, answer.ClusterID))
	}
	if err := creds.Store(filepath.Join(dir, folder.Certificates)); err != nil {
		return MemberCert{}, err
	}
	id.Peers = answer.Peers
	return describe(creds, id.NodeID, Timing{}.withDefaults().CertLife), id.Write(dir)
}

// askForCertificate has a new key signed by the group that the token names.
func askForCertificate(ctx context.Context, server string, t token, req joinRequest) (*pki.Credentials, joinAnswer, error) {
	key, csr, err := pki.NewKey()
	if err != nil {
		return nil, joinAnswer{}, err
	}
	req.TokenID, req.Secret, req.CSR = t.id, t.secret, csr
	answer, err := askToJoin(ctx, server, t, req)
	if err != nil {
		return nil, joinAnswer{}, err
	}
	cert, err := pki.KeyPair(answer.Cert, key)
	if err != nil {
		return nil, joinAnswer{}, err
	}
	trusted, err := pki.ParseCertificates(answer.Trusted)
	if err != nil {
		return nil, joinAnswer{}, err
	}
	creds := pki.NewCredentials(answer.Revision, trusted, cert)
	return creds, answer, checkCredentials(creds, t, answer.ClusterID, req.NodeID)
}

// checkCredentials refuses those that would not work.
func checkCredentials(c *pki.Credentials, t token, clusterID, nodeID string) error {
	if !c.Trusts(t.fingerprint) {
		return errWrongCA
	}
	cluster, node, err := pki.MemberOf(c.Cert.Leaf)
	key, ok := c.Cert.PrivateKey.(*ecdsa.PrivateKey)
	if err != nil || cluster != clusterID || node != nodeID || !ok || !key.PublicKey.Equal(c.Cert.Leaf.PublicKey) || c.Issuer == nil {
		return fault.New(fault.Internal, "the group answered with a certificate for somebody else")
	}
	return nil
}

var errWrongCA = fault.New(fault.WrongCA, "the server is not of the group that the join token names, or the group's authority was replaced since: make another token with token create; nothing was sent to it")

// askToJoin sends the request to a member, after it has proved that it is of
// the group that the token names.
func askToJoin(ctx context.Context, server string, t token, req joinRequest) (joinAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	d := tls.Dialer{Config: &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{link.ProtoJoin},
		ServerName:         link.PinnedName(t.fingerprint),
		InsecureSkipVerify: true, // there is no name to check, only the pinned authority
		VerifyConnection:   t.pinned,
	}}
	conn, err := d.DialContext(ctx, "tcp", server)
	if e := (*fault.Error)(nil); errors.As(err, &e) {
		return joinAnswer{}, e
	}
	if err != nil {
		return joinAnswer{}, fault.New(fault.Unreachable, "no member answers at "+server+": "+link.WithHandshakeHint(err).Error())
	}
	defer conn.Close()
	if err := req.checkReachable(conn.LocalAddr(), conn.RemoteAddr()); err != nil {
		return joinAnswer{}, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	body, err := json.Marshal(req)
	if err != nil {
		return joinAnswer{}, err
	}
	w := newFrameWriter(conn, deadAfter)
	if err := w.write(link.Call, 1, body); err != nil {
		return joinAnswer{}, fault.New(fault.Unreachable, "asking "+server+" to join: "+err.Error())
	}
	f, err := link.ReadFrame(bufio.NewReader(conn), callLimit)
	if err != nil {
		return joinAnswer{}, fault.New(fault.Unreachable, "asking "+server+" to join: "+err.Error())
	}
	if f.Kind == link.Refusal {
		return joinAnswer{}, decodeError(f.Body)
	}
	var a joinAnswer
	if err := json.Unmarshal(f.Body, &a); err != nil {
		return joinAnswer{}, fmt.Errorf("reading the answer of %s: %w", server, err)
	}
	return a, nil
}

// checkReachable refuses a new member with a loopback address in a group on another
// machine. That is where a connection to it has two addresses.
func (r joinRequest) checkReachable(local, remote net.Addr) error {
	from, _ := local.(*net.TCPAddr)
	to, _ := remote.(*net.TCPAddr)
	if from == nil || to == nil || to.IP.IsLoopback() || to.IP.Equal(from.IP) {
		return nil
	}
	if r.hidden != nil {
		return fault.New(fault.Invalid, r.hidden.Error())
	}
	host, port, _ := net.SplitHostPort(r.cluster)
	if host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return nil
	}
	return fault.New(fault.Invalid, fmt.Sprintf("cluster address %s is one that only this machine itself reaches, and the group is on another one, at %s: give one that the other nodes reach, such as --cluster %s", r.cluster, to, net.JoinHostPort(from.IP.String(), port)))
}

// pinned accepts a server whose certificate was made by the authority that
// the token names.
func (t token) pinned(cs tls.ConnectionState) error {
	for _, ca := range cs.PeerCertificates[1:] {
		if pki.Fingerprint(ca.Raw) != t.fingerprint {
			continue
		}
		roots := x509.NewCertPool()
		roots.AddCert(ca)
		if _, err := cs.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots}); err != nil {
			return fmt.Errorf("checking the server's certificate (this machine's clock says %s): %w", date(time.Now()), err)
		}
		return nil
	}
	return errWrongCA
}

// serveJoin answers one new member. Anybody can connect here: little is read,
// and nothing is done before the token is known to be good.
func (n *Node) serveJoin(conn *tls.Conn) {
	ctx, cancel := context.WithTimeout(n.ctx, joinTimeout)
	defer cancel()
	_ = conn.SetDeadline(time.Now().Add(joinTimeout))
	f, err := link.ReadFrame(bufio.NewReader(conn), joinLimit)
	if err != nil || f.Kind != link.Call {
		return
	}
	select {
	case n.joins <- struct{}{}:
		defer func() { <-n.joins }()
	default:
		return
	}
	n.port.Heard(conn)
	kind, body := link.Answer, []byte(nil)
	answer, err := n.answerJoin(ctx, f.Body)
	if err == nil {
		body, err = json.Marshal(answer)
	}
	if err != nil {
		n.log.Warn("refused a new member", "from", conn.RemoteAddr().String(), "err", err)
		kind, body = link.Refusal, encodeError(err)
	}
	w := newFrameWriter(conn, deadAfter)
	_ = w.write(kind, f.ID, body) // who has gone asks again
}

func (n *Node) answerJoin(ctx context.Context, body []byte) (joinAnswer, error) {
	var req joinRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return joinAnswer{}, fault.New(fault.Invalid, "the join request cannot be read")
	}
	if u, err := uuid.Parse(req.NodeID); err != nil || u.String() != req.NodeID {
		return joinAnswer{}, fault.New(fault.Invalid, "the join request names no valid node id")
	}
	// Any member can answer, but only one that knows of every revoked token.
	if err := n.ReadIndex(ctx); err != nil {
		return joinAnswer{}, err
	}
	if _, err := n.checkToken(req.TokenID, req.Secret); err != nil {
		return joinAnswer{}, err
	}
	switch {
	case n.isRemoved(req.NodeID):
		return joinAnswer{}, errRemoved(req.NodeID)
	case !req.Renew && n.isMember(req.NodeID):
		return joinAnswer{}, fault.New(fault.Invalid, "the node id is taken")
	}
	if !req.Renew {
		if err := checkLevel(req.Levels, n.Level(), "the program that asks to join"+versionText(req.Version)); err != nil {
			return joinAnswer{}, err
		}
	}
	a, ca, err := n.signing()
	if err != nil {
		return joinAnswer{}, err
	}
	cert, err := ca.Sign(req.CSR, n.id.ClusterID, req.NodeID, pki.ValidFor(n.opt.Timing.CertLife, n.clocks()))
	if err != nil {
		return joinAnswer{}, fault.New(fault.Invalid, err.Error())
	}
	if err := n.useToken(ctx, req.TokenID, req.Secret); err != nil { // last: who is refused has used nothing up
		return joinAnswer{}, err
	}
	if req.Renew {
		n.log.Info("gave a member another certificate", "member", req.NodeID, "token", req.TokenID)
	} else {
		n.log.Info("let a new member in", "member", req.NodeID, "token", req.TokenID)
	}
	peers := n.addresses()
	peers[n.id.NodeID] = n.self().Cluster // the group may not have heard yet that this member has moved
	return joinAnswer{ClusterID: n.id.ClusterID, Trusted: a.certs(), Revision: a.Revision, Cert: cert, Peers: peers, Level: n.Level()}, nil
}
