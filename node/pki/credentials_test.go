package pki

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/fault"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A member comes back with the certificate that it had, and trusts whom it did. What it
// asks for in its request does not decide who it is.
func TestCredentialsOutliveTheProcess(t *testing.T) {
	valid := ValidFor(time.Hour, []time.Time{time.Now()})
	ca, err := NewAuthority("group", valid)
	must(t, err)
	former, err := NewAuthority("group", valid)
	must(t, err)
	key, request, err := NewKey()
	must(t, err)
	der, err := ca.Sign(request, "group", "one", valid)
	must(t, err)
	pair, err := KeyPair(der, key)
	must(t, err)
	folder := filepath.Join(t.TempDir(), "pki")
	must(t, NewCredentials(7, []*x509.Certificate{former.Cert, ca.Cert}, pair).Store(folder))

	c, err := LoadCredentials(folder)
	must(t, err)
	if group, id, err := MemberOf(c.Cert.Leaf); err != nil || group != "group" || id != "one" {
		t.Errorf("it is member %q of %q: %v", id, group, err)
	}
	if c.Revision != 7 || c.IssuedBy() != Fingerprint(ca.Cert.Raw) || !c.Trusts(Fingerprint(former.Cert.Raw)) {
		t.Errorf("of revision %d, by %s", c.Revision, c.IssuedBy())
	}

	for _, name := range []string{trustFile, memberFile} {
		path := filepath.Join(folder, name)
		good, err := os.ReadFile(path)
		must(t, err)
		for at := len(revisionLine) + 2; at < len(good); at += 7 {
			bad := slices.Clone(good)
			bad[at] ^= 1
			must(t, os.WriteFile(path, bad, 0o600))
			if read, err := LoadCredentials(folder); err == nil && (!read.Cert.Leaf.Equal(c.Cert.Leaf) || read.IssuedBy() != c.IssuedBy()) {
				t.Errorf("%s is taken with a bit of byte %d turned over", name, at)
			}
		}
		must(t, os.WriteFile(path, good, 0o600))
	}

	must(t, os.WriteFile(filepath.Join(folder, trustFile), []byte("half"), 0o600))
	var e *fault.Error
	if _, err := LoadCredentials(folder); !errors.As(err, &e) || e.Code != fault.Damaged {
		t.Errorf("a file that is no certificate gives %v", err)
	}
}
