package storage

import (
	"time"
)

// After the machine has started nothing of the table is in memory, and each row that is asked for costs a request to
// the disk: a gigabyte is a quarter of a million of them. Read as it lies it is a few thousand. So a file that fits
// into memory is read once in the background, while the table is used.

// warmStep is how many bytes are asked for at a time. Others wait behind them, but with fewer the rows that a
// crowd asks for one by one would leave it little of the disk.
const warmStep = 4 << 20

// considerWarming has a goroutine do that. Nobody else knows the table yet.
func (db *DB) considerWarming() {
	f, t := db.file, db.base.rows.tree
	if t.cache == nil || int64(len(t.mapped)) > db.opt.WarmBytes {
		return
	}
	f.refs.Add(1) // for its map, which stays where it is. A transaction would keep pages from being used again
	db.work.Go(func() {
		defer f.release()
		started := time.Now()
		if read := db.warm(f, t); read > 0 {
			db.opt.Logger.Info("read the data file into memory", "bytes", read, "took", time.Since(started))
		}
	})
}

// warm reads what the system lacks of a file, for as long as that is the table's, and says how many bytes that were, about.
func (db *DB) warm(f *file, t tree) (read int64) {
	size := int64(len(t.mapped))
	for from := int64(0); from < size && db.ctx.Err() == nil && db.isDataFile(f); from += warmStep {
		s := span{from, min(from+warmStep, size)}
		if t.cache.system.has(t.mapped, s) {
			continue
		}
		t.cache.system.ask(t.mapped, s)
		// The last page stands for all: those that are awaited count as this process's memory.
		t.cache.system.await(t.mapped, span{s.to - 1, s.to})
		read += s.to - s.from
	}
	return read
}
