package storage

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// The number of rows in a page is in no sum. Whatever has become of it, that is noticed.
func TestAPageThatSpeaksOfOtherRowsThanItHas(t *testing.T) {
	t.Parallel()
	file := sendAll(t, source(t, "g"))
	file = file[:len(file)-int(trailerSize)]
	read := func() (rows int, damaged bool) {
		r := &fileReader{file: bytes.NewReader(file), most: sweep{sweepPages, sweepBytes}}
		r.found = func(error) bool { damaged = true; return false }
		r.row = func(_, _ []byte) bool { rows++; return true }
		err := r.all(int64(len(file)), boltPage)
		return rows, damaged || err != nil
	}
	all, damaged := read()
	if all == 0 || damaged {
		t.Fatalf("the file has %d rows; damaged: %v", all, damaged)
	}
	for at := 10; at < len(file); at += boltPage {
		count := file[at]
		for _, file[at] = range []byte{0, 1, count - 1, count + 1} {
			if rows, damaged := read(); !damaged && rows != all {
				t.Errorf("page %d says %d instead of %d: nothing is found, and %d rows of %d", at/boltPage, file[at], count, rows, all)
			}
		}
		file[at] = count
	}
}

// A disk turns bits over, of a stopped node or of one that sends its table. Whatever they
// were, who reads the file comes to an end, and either says so or has missed nothing.
func TestAnyBitOfATableMayTurnOver(t *testing.T) {
	long.Test(t)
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
		if at%pageSize >= pageHeader && rng.IntN(50) > 0 || !thorough() && rng.IntN(4) > 0 {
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
