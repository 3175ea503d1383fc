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
// a draft goes back to its anchor.

// anchor is a state of a data file that drafts are written after.
type anchor struct {
	tx    *bbolt.Tx // while it is open, no page of that state is used again
	freed int64     // file.freed of then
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
		f.anchor = &anchor{tx, f.freed()}
	}
	return db.commit(what, false, func(tx *bbolt.Tx) error {
		if err := fn(tx); err != nil {
			return err
		}
		return tx.Bucket(bucketMeta).Put(metaAnchor, anchorMark(uint64(tx.ID()), f.listSum))
	})
}

// mayDraft says whether there is a state to go back to, and free pages enough to keep it for one more step.
func (db *DB) mayDraft() bool {
	f, step := db.file, int64(db.opt.steps.pages)
	if db.urgent() {
		step *= hasteFactor
	}
	return f.listSum != nil && f.kept()+step <= f.freePages()/db.opt.draftShare && !db.spareList()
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

// findAnchor gives the state that a data file which nobody has open can go back to. There is
// none if last is no draft, or if the disk has changed the mark or the anchor's list.
func findAnchor(f *os.File, last boltMeta) (anchor boltMeta, ok bool) {
	mark, err := readAnchorMark(f.Name())
	if err != nil || len(mark) != 8+listSumSize+sumSize {
		return anchor, false // what is wrong with the file is told by who reads all of it
	}
	sum := mark[8 : 8+listSumSize]
	if !bytes.Equal(mark, anchorMark(last.tx, sum)) {
		return anchor, false
	}
	anchor = summedMeta(sum)
	return anchor, bytes.Equal(sum, anchor.sumOfList(f))
}

func readAnchorMark(path string) (mark []byte, err error) {
	defer turnFault(&err)()
	b, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockTimeout, ReadOnly: true}) // so it looks for no free pages
	if err != nil {
		return nil, err
	}
	defer func() { _ = b.Close() }()
	err = b.View(func(tx *bbolt.Tx) error {
		if meta := tx.Bucket(bucketMeta); meta != nil {
			mark = bytes.Clone(meta.Get(metaAnchor))
		}
		return nil
	})
	return mark, err
}
