package server

import (
	"os"
	"path/filepath"
	"testing"
)

// A folder that was reset and joins anew has the addresses of before.
func TestAddressesThatAreNotGivenStayAsTheyWere(t *testing.T) {
	dir := t.TempDir()
	for _, given := range []addresses{
		{HTTP: "10.0.0.1:80", RESP: "10.0.0.1:6380"},
		{RESP: "10.0.0.1:6381"},
		{},
	} {
		if err := keepAddresses(dir, given); err != nil {
			t.Fatal(err)
		}
	}
	o, err := Options{Dir: dir}.withAddresses()
	if err != nil || o.HTTP != "10.0.0.1:80" || o.RESP != "10.0.0.1:6381" {
		t.Errorf("it serves at %s and %s: %v", o.HTTP, o.RESP, err)
	}
}

func TestAPasswordFileMayComeFromWindows(t *testing.T) {
	o := Options{RESPPasswordFile: filepath.Join(t.TempDir(), "password")}
	if err := os.WriteFile(o.RESPPasswordFile, []byte("\ufeffsecret\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := o.ReadPassword(); got != "secret" || err != nil {
		t.Errorf("the password is %q, %v", got, err)
	}
}
