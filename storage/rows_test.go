package storage

import (
	"fmt"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
)

// A large transaction, as a table with many free pages has them, holds its values once.
func TestATransactionHoldsItsValuesOnce(t *testing.T) {
	file, err := bbolt.Open(filepath.Join(t.TempDir(), dataName), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	tx, err := file.Begin(true)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback() }()
	var w rowWriter
	if w.bucket, err = tx.CreateBucket(bucketRows); err != nil {
		t.Fatal(err)
	}
	const rows, size = 5000, 4000
	held, value, piece := 0, make([]byte, size), (*byte)(nil)
	for i := range rows {
		if err := w.put(fmt.Appendf(nil, "%08d", i), value); err != nil {
			t.Fatal(err)
		}
		if piece != &w.memory[0] {
			held, piece = held+cap(w.memory), &w.memory[0]
		}
	}
	if held > rows*size*5/4 {
		t.Errorf("%d bytes of values are held in %d", rows*size, held)
	}
}
