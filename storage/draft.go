package storage

import (
	"bytes"
	"encoding/binary"
	"os"

	"go.etcd.io/bbolt"
)

// A long list of free pages would be most of what a short transaction writes. So those whose
// work is done again after a crash in any case, the steps of a checkpoint and the removal of
// garbage, are drafts while it is long: they write none. The last state that has one, their
// anchor, is kept whole meanwhile, and each draft says where it is. A start that finds
// a draft goes back to its anchor. They are drafts also while there is no time to wait for the disk (loose.go).

// anchor is a state of a data file that drafts are written after.
type anchor struct {
	tx     *bbolt.Tx // while it is open, no page of that state is used again
	freed  int64     // file.freed of then
	warned bool      // the last draft says that the next one may be loose
}

// draftShare: the pages that an anchor keeps from being used again are at most this part of the free ones.
const draftShare = 8

// draft is update for a transaction that a crash may undo. The caller holds disk.
func (db *DB) draft(what string, fn func(tx *bbolt.Tx) error) error {
	if !db.mayDraft() {
		return db.update(what, fn)
	}
	f := db.file
	if f.anchor == nil {
		tx, err := f.bolt.Begin(false)
		if err != nil {
			return err
		}
		f.anchor = &anchor{tx: tx, freed: f.freed()}
	}
	return db.commitDraft(what, db.restless(), fn)
}

// commitDraft needs an anchor. Who is hurried warns that the next draft may be loose, and
// this one is if the last has warned.
func (db *DB) commitDraft(what string, hurried bool, fn func(tx *bbolt.Tx) error) error {
	f := db.file
	err := db.commit(what, manner{loose: hurried && f.anchor.warned}, func(tx *bbolt.Tx) error {
		if err := fn(tx); err != nil {
			return err
		}
		return markDraft(tx, f.listSum, hurried)
	})
	if err == nil {
		f.anchor.warned = hurried
	}
	return err
}

// mayDraft says whether there is a state to go back to, and room enough to keep it for one more step.
func (db *DB) mayDraft() bool {
	f, step := db.file, int64(db.opt.steps.pages)
	if f.listSum == nil || db.spareList() {
		return false
	}
	if db.restless() && f.kept()+step <= db.looseRoom() {
		return true
	}
	if db.urgent() {
		step *= hasteFactor
	}
	return f.kept()+step <= f.freePages()/db.opt.draftShare
}

// freed grows by the pages that transactions free, and by those that they add to the file.
func (f *file) freed() int64 {
	return f.written()/int64(f.bolt.Info().PageSize) + f.freePages()
}

// kept is how many free pages the anchor keeps from being used again, at most.
func (f *file) kept() int64 {
	if f.anchor == nil {
		return 0
	}
	return f.freed() - f.anchor.freed
}

// dropAnchor is for when no start would go back to it any more.
func (f *file) dropAnchor() {
	if f.anchor != nil {
		_ = f.anchor.tx.Rollback() // of a read transaction: it cannot fail
		f.anchor = nil
	}
}

// anchorMark is what a draft says: the listSum of its anchor, and a sum. It names the
// transaction, since later ones leave it where it is.
func anchorMark(tx uint64, listSum []byte) []byte {
	id := binary.BigEndian.AppendUint64(nil, tx)
	return binary.BigEndian.AppendUint32(append(id, listSum...), rowSum(id, listSum))
}

// markDraft has a transaction say where its anchor is, and perhaps that the next one may be loose.
func markDraft(tx *bbolt.Tx, listSum []byte, warns bool) error {
	meta, mark := tx.Bucket(bucketMeta), anchorMark(uint64(tx.ID()), listSum)
	if err := meta.Put(metaAnchor, mark); err != nil || !warns {
		return err
	}
	return meta.Put(metaWarning, mark)
}

// findAnchor gives the state that a data file which nobody has open can go back to, by the mark of a
// name. There is none if draft has written no such mark, or if the disk has changed it or the anchor's list.
func findAnchor(f *os.File, draft boltMeta, name []byte) (anchor boltMeta, ok bool) {
	mark := readMark(f, draft, name)
	if len(mark) != 8+listSumSize+sumSize {
		return anchor, false // what is wrong with the file is told by who reads all of it
	}
	sum := mark[8 : 8+listSumSize]
	if !bytes.Equal(mark, anchorMark(draft.tx, sum)) {
		return anchor, false
	}
	anchor = summedMeta(sum)
	return anchor, bytes.Equal(sum, anchor.sumOfList(f))
}

// readMark gives what a state of a data file says of itself under a name, or nil. Its pages may have anything in them.
func readMark(f *os.File, state boltMeta, name []byte) (mark []byte) {
	r := &fileReader{file: f, last: state, most: sweep{sweepPages, sweepBytes}, found: func(error) bool { return false }}
	if info, err := f.Stat(); err != nil || r.begin(info.Size()) != nil {
		return nil
	}
	r.open(subtree{page: state.root}, func(bucket element) {
		if !bytes.Equal(bucket.key, bucketMeta) {
			return
		}
		r.inBucket(bucket, func(e element) {
			if bytes.Equal(e.key, name) {
				mark = bytes.Clone(e.value)
			}
		})
	})
	return mark
}
