//go:build unix && !solaris && !aix

package folder

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Whoever had the folder of the socket could answer the operator in the node's place, and be sent his backups.
func TestNobodyElseMakesThePlaceForASocket(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 30))
	path, err := PrepareSocket(dir)
	must(t, err)
	place := filepath.Dir(path)
	if os.Geteuid() == 0 {
		must(t, os.Chown(place, 12345, -1))
		if _, err := PrepareSocket(dir); err == nil {
			t.Error("another user's folder is taken")
		}
	}
	must(t, os.Remove(place))
	must(t, os.Symlink(t.TempDir(), place))
	if _, err := PrepareSocket(dir); err == nil {
		t.Error("a link is taken")
	}
}
