package storage

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// A disk turns bits over, of a stopped node or of one that sends its table. Whatever they
// were, who reads the file comes to an end, and either says so or has missed nothing.
func TestAnyBitOfATableMayTurnOver(t *testing.T) {
	t.Parallel()
	db := source(t, "g")
	rows := dbContents(t, db)
	good := sendAll(t, db)
	good = good[:len(good)-int(trailerSize)]
	to := tempDB(t, Options{ClusterID: "g", light: true})
	dir := t.TempDir()
	rng := rand.New(rand.NewPCG(1, 2))
	pageSize := boltPage
	for at := 0; at < len(good); at++ {
		if at%pageSize >= pageHeader && rng.IntN(50) > 0 {
			continue
		}
		bad := bytes.Clone(good)
		bit := rng.IntN(8)
		bad[at] ^= 1 << bit
		path := filepath.Join(dir, dataName)
		_ = os.Remove(path) // bbolt may have left it locked
		if err := os.WriteFile(path, bad, 0o600); err != nil {
			t.Fatal(err)
		}
		r, err := Check(dir, CheckOptions{})
		found := err != nil || len(r.Damage) > 0
		if !found && r.Rows != int64(len(rows)) {
			t.Errorf("bit %d of byte %d: the check finds nothing, and %d rows of %d", bit, at, r.Rows, len(rows))
		}
		if found && rng.IntN(10) > 0 {
			continue
		}
		in, err := receive(to, sealed(bad), nil)
		if err != nil {
			continue
		}
		if err := to.Install(in); err != nil {
			t.Fatal(err)
		}
		if got := dbContents(t, to); !maps.Equal(got, rows) {
			t.Errorf("bit %d of byte %d: it is accepted, with %d rows of %d", bit, at, len(got), len(rows))
		}
	}
}
