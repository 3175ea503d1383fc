package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage"
)

// What a member proves itself with, as it is in its folder:
//
//	ca.crt    the authorities that it trusts, PEM; the line before says as of which revision of the group's
//	node.pem  its certificate and its key, in one file so that they are replaced together
//
// Data folders of the first versions have node.crt and node.key instead of node.pem.
const (
	trustFile    = "ca.crt"
	memberFile   = "node.pem"
	revisionLine = "Parlor authorities, revision "
)

// Credentials are a member's certificate, its key and whom it trusts. They are
// never changed, only replaced.
type Credentials struct {
	Revision uint64              // of the group's authorities that Trusted is as of
	Trusted  []*x509.Certificate // authorities
	Pool     *x509.CertPool      // the same
	Cert     tls.Certificate     // with the authority's behind it, for those who pin that
	Issuer   *x509.Certificate   // the one of Trusted that has signed Cert; nil if none has
}

// NewCredentials puts them together. Its certificate must have its Leaf.
func NewCredentials(revision uint64, trusted []*x509.Certificate, cert tls.Certificate) *Credentials {
	c := &Credentials{Revision: revision, Trusted: trusted, Pool: x509.NewCertPool(), Cert: cert}
	for _, ca := range trusted {
		c.Pool.AddCert(ca)
		if c.Issuer == nil && cert.Leaf.CheckSignatureFrom(ca) == nil {
			c.Issuer = ca
		}
	}
	c.Cert.Certificate = cert.Certificate[:1:1]
	if c.Issuer != nil {
		c.Cert.Certificate = append(c.Cert.Certificate, c.Issuer.Raw)
	}
	return c
}

// Trusts says whether an authority is among the trusted ones.
func (c *Credentials) Trusts(fp string) bool {
	for _, ca := range c.Trusted {
		if Fingerprint(ca.Raw) == fp {
			return true
		}
	}
	return false
}

// IssuedBy is the fingerprint of the authority that has signed the
// certificate, "" if it is none that is trusted.
func (c *Credentials) IssuedBy() string {
	if c.Issuer == nil {
		return ""
	}
	return Fingerprint(c.Issuer.Raw)
}

// KeyPair joins a member's certificate with its key.
func KeyPair(certDER []byte, key *ecdsa.PrivateKey) (tls.Certificate, error) {
	leaf, err := x509.ParseCertificate(certDER)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("reading the member's certificate: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{certDER}, PrivateKey: key, Leaf: leaf}, nil
}

// ParseCertificates reads authorities as they come from other members.
func ParseCertificates(ders [][]byte) ([]*x509.Certificate, error) {
	out := make([]*x509.Certificate, len(ders))
	for i, der := range ders {
		var err error
		if out[i], err = x509.ParseCertificate(der); err != nil {
			return nil, fmt.Errorf("reading an authority's certificate: %w", err)
		}
	}
	return out, nil
}

// Store writes the credentials to a folder. Each file is replaced in
// one step, and trust comes first: a crash between the two leaves a member that
// works as before.
func (c *Credentials) Store(folder string) error {
	if err := storage.MakeDir(folder); err != nil {
		return fmt.Errorf("making %s: %w", folder, err)
	}
	var trust bytes.Buffer
	fmt.Fprintf(&trust, "%s%d\n", revisionLine, c.Revision)
	for _, ca := range c.Trusted {
		trust.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw}))
	}
	if err := storage.WriteFile(filepath.Join(folder, trustFile), trust.Bytes(), 0o600); err != nil {
		return err
	}
	key, ok := c.Cert.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return errors.New("the member's key is of a kind that is not kept")
	}
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return fmt.Errorf("encoding the member's key: %w", err)
	}
	member := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Cert.Certificate[0]})
	member = append(member, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER})...)
	if err := storage.WriteFile(filepath.Join(folder, memberFile), member, 0o600); err != nil {
		return err
	}
	for _, old := range []string{"node.crt", "node.key"} { // of the first versions
		if err := os.Remove(filepath.Join(folder, old)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("removing a certificate that was replaced: %w", err)
		}
	}
	return nil
}

// LoadCredentials reads what Store has written. The error has the code DAMAGED.
func LoadCredentials(folder string) (*Credentials, error) {
	trust, err := os.ReadFile(filepath.Join(folder, trustFile))
	if err != nil {
		return nil, fault.New(fault.Damaged, "the group's certificate cannot be read: "+err.Error())
	}
	revision, trusted, err := parseTrust(trust)
	if err != nil {
		return nil, fault.New(fault.Damaged, filepath.Join(folder, trustFile)+": "+err.Error())
	}
	certFile, keyFile := filepath.Join(folder, memberFile), filepath.Join(folder, memberFile)
	if _, err := os.Stat(certFile); errors.Is(err, fs.ErrNotExist) {
		certFile, keyFile = filepath.Join(folder, "node.crt"), filepath.Join(folder, "node.key")
	}
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, fault.New(fault.Damaged, "the member's certificate cannot be read: "+err.Error())
	}
	c := NewCredentials(revision, trusted, cert)
	if c.Issuer == nil {
		return nil, fault.New(fault.Damaged, certFile+" is signed by no authority that this member trusts")
	}
	return c, nil
}

// parseTrust reads what Store has written.
func parseTrust(text []byte) (revision uint64, trusted []*x509.Certificate, err error) {
	if bytes.HasPrefix(text, []byte(revisionLine)) {
		if _, err := fmt.Sscanf(string(text), revisionLine+"%d\n", &revision); err != nil {
			return 0, nil, fmt.Errorf("its first line is not understood: %w", err)
		}
	}
	for {
		var b *pem.Block
		if b, text = pem.Decode(text); b == nil {
			break
		}
		ca, err := x509.ParseCertificate(b.Bytes)
		if err == nil {
			// Changed by a bit it may still let members in, and be none of the group's by its fingerprint: nothing would be renewed.
			err = ca.CheckSignatureFrom(ca)
		}
		if err != nil {
			return 0, nil, err
		}
		trusted = append(trusted, ca)
	}
	if len(trusted) == 0 {
		return 0, nil, errors.New("it holds no certificate")
	}
	return revision, trusted, nil
}

// Keyring holds the credentials that count now. Connections that are made
// later use what is in it then.
type Keyring struct {
	mu       sync.Mutex
	now      *Credentials
	replaced chan struct{} // closed when others have come
}

// NewKeyring begins with c.
func NewKeyring(c *Credentials) *Keyring {
	return &Keyring{now: c, replaced: make(chan struct{})}
}

// Now gives the credentials, and a channel that is closed when they are
// replaced.
func (k *Keyring) Now() (*Credentials, <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.now, k.replaced
}

// Credentials are those that count now.
func (k *Keyring) Credentials() *Credentials {
	c, _ := k.Now()
	return c
}

// Set replaces them.
func (k *Keyring) Set(c *Credentials) {
	k.mu.Lock()
	defer k.mu.Unlock()
	close(k.replaced)
	k.now, k.replaced = c, make(chan struct{})
}
