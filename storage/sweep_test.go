package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// usedTable gives the rows and the data file of a table with several levels of branches, whose
// leaves lie in no order.
func usedTable(t *testing.T, keySize, n int) (rows map[string]string, file []byte) {
	db := tempDB(t, Options{light: true})
	rng := rand.New(rand.NewPCG(1, 2))
	for round := range 20 {
		var some []string
		for range n / 20 {
			some = append(some, fmt.Sprintf("k%0*d", keySize, rng.IntN(n)), strings.Repeat("v", rng.IntN(1500)))
		}
		set(db, uint64(round+1), some...)
		checkpoint(t, db)
	}
	file = sendAll(t, db)
	return dbContents(t, db), file[:len(file)-int(trailerSize)]
}

// countedReads is a file on a disk that is asked so often.
type countedReads struct {
	*bytes.Reader
	reads int
}

func (c *countedReads) ReadAt(p []byte, at int64) (int, error) {
	c.reads++
	return c.Reader.ReadAt(p, at)
}

// swept reads a data file in such sweeps.
func swept(t *testing.T, file []byte, most sweep) (rows map[string]string, damage []error, reads int) {
	rows = map[string]string{}
	disk := &countedReads{Reader: bytes.NewReader(file)}
	r := &fileReader{file: disk, most: most}
	r.found = func(err error) bool { damage = append(damage, err); return true }
	r.row = func(key, value []byte) bool { rows[string(key)] = string(value); return true }
	if err := r.all(disk.Size(), boltPage); err != nil {
		t.Fatal(err)
	}
	return rows, damage, disk.reads
}

func TestATableIsCheckedAsItLiesOnTheDisk(t *testing.T) {
	long.Test(t)
	t.Parallel()
	want, file := usedTable(t, 8, 5*boltPage)
	rows, damage, reads := swept(t, file, sweep{sweepPages, sweepBytes})
	if len(damage) > 0 || !maps.Equal(rows, want) {
		t.Fatalf("%d rows of %d; %v", len(rows), len(want), damage)
	}
	if pages := len(file) / boltPage; reads > pages/8 {
		t.Errorf("the disk was asked %d times for %d pages", reads, pages)
	}
}

// A disk may write a page to the wrong place, or not at all. All its sums are right then.
func TestAPageOutOfPlaceIsFoundHoweverTheFileIsSwept(t *testing.T) {
	long.Test(t)
	if runtime.GOOS != "linux" {
		t.Skip("free pages of a stream are not zeros here, and would be taken for pages in use")
	}
	t.Parallel()
	want, good := usedTable(t, 200, 600)
	size := boltPage
	order := binary.NativeEndian
	var single []int // where the pages begin that do not go on in the next one
	for at := 2 * size; at < len(good); at += size {
		p := good[at : at+size]
		// What is known of the table as a whole has a sum of its own.
		if order.Uint64(p) == uint64(at/size) && order.Uint32(p[12:]) == 0 && order.Uint16(p[8:]) <= leafFlag && !bytes.Contains(p, metaCluster) {
			single = append(single, at)
		}
	}
	rng := rand.New(rand.NewPCG(3, 4))
	for _, most := range []sweep{{sweepPages, sweepBytes}, {17, sweepBytes}, {100, 1}} {
		if rows, damage, _ := swept(t, good, most); len(damage) > 0 || !maps.Equal(rows, want) {
			t.Fatalf("in sweeps of %v: %d rows of %d; %v", most, len(rows), len(want), damage)
		}
		for i, at := range single {
			other := single[(i+1+rng.IntN(len(single)-1))%len(single)]
			bad := bytes.Clone(good)
			copy(bad[at+8:at+size], good[other+8:]) // all but its number
			if _, damage, _ := swept(t, bad, most); len(damage) == 0 {
				t.Errorf("in sweeps of %v: page %d is like page %d, and nothing is found", most, at/size, other/size)
			}
		}
	}
}
