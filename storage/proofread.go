package storage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Who needs a damaged row ends the process (DB.damaged). Those here need none: they look for damage, and
// tell of it while there is still a backup from before.

// Damage is what Proofread or a proofread Stream has found wrong with the data file; nil: nothing.
// It stays until another file takes that one's place, or the table is closed.
func (db *DB) Damage() error {
	o := &db.outline
	o.mu.RLock()
	defer o.mu.RUnlock()
	if o.base != nil {
		if found := o.base.file.damage.Load(); found != nil {
			return *found
		}
	}
	return nil
}

// noteDamage keeps the first finding for DB.Damage.
func (f *file) noteDamage(err error) { f.damage.CompareAndSwap(nil, &err) }

// Passage is rows of the data file that follow each other.
type Passage struct {
	Next  []byte // the key of the row after them; nil: there is none
	Rows  int
	Bytes int64 // of their keys and values
}

// Proofread reads rows of the data file from a key on (nil: the first), until they come to limit
// bytes. It keeps nobody waiting. An error other than ErrClosed is Damage from then on.
func (db *DB) Proofread(from []byte, limit int64) (Passage, error) {
	db.mu.RLock()
	if db.closed {
		db.mu.RUnlock()
		return Passage{}, ErrClosed
	}
	b := db.base
	b.retain()
	db.mu.RUnlock()
	defer b.release()

	var p Passage
	err := b.readWarily(func(rows *fileRows) error {
		c := rows.Cursor(patience{})
		k, v := c.Seek(from)
		for ; k != nil && p.Bytes < limit; k, v = c.Next() {
			p.Rows++
			p.Bytes += int64(len(k) + len(v))
		}
		p.Next = bytes.Clone(k)
		return nil
	})
	if err != nil {
		b.file.noteDamage(err)
		return Passage{}, err
	}
	return p, nil
}

// readWarily has damage end fn, and not the process.
func (b *base) readWarily(fn func(*fileRows) error) error {
	var damage error
	rows := &fileRows{bucket: b.rows.bucket, tree: b.rows.tree, damaged: func(err error) {
		damage = fmt.Errorf("%w: %w", ErrDamaged, err)
		panic(damage)
	}}
	err := guarded(func() error { return fn(rows) })
	return cmp.Or(damage, err)
}

// Audit makes an Auditor for a table. It may read some of its rows for that; an error says that these are wrong.
type Audit func(Reader, State) (Auditor, error)

// Auditor is how the layer above finds what no page or row shows by itself: an older version of
// a leaf, as a write that the disk has lost leaves it.
type Auditor interface {
	// Row is told of every row once, in no order. It must not keep the bytes.
	Row(key, value []byte)
	// Err says afterwards why they are not those of the State, if they are not.
	Err() error
}

func (b *base) auditor(audit Audit) (a Auditor, _ error) {
	err := b.readWarily(func(rows *fileRows) (err error) {
		if a, err = audit(&offlineFile{base: &base{file: b.file, tx: b.tx, rows: rows, state: b.state}}, b.state); err != nil {
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		return nil
	})
	return a, err
}

// proofreader is written a data file from its first byte to its last, and fails with ErrDamaged if
// a page or a row is. It keeps one node at a time, and nodes come in no order. That they are a tree it sees by a sum:
// each but the root is named once by a branch, with the key that it begins with.
type proofreader struct {
	r       fileReader // its used pages are those that are not of the rows' tree
	root    uint64     // of that tree
	at      int64      // bytes that were written
	node    []byte     // what has come of the present one
	size    int64      // of that node; a page as long as the first is not whole
	unmet   Hash       // over the nodes that were named, less those that have come
	auditor Auditor
	damage  error
}

// newProofreader reads from file what is not of the rows' tree: a few pages, and the list of the free ones.
func newProofreader(file io.ReaderAt, a Auditor) *proofreader {
	p := &proofreader{auditor: a, r: fileReader{file: file, most: sweep{sweepPages, sweepBytes}}}
	p.r.row = func(key, value []byte) bool {
		a.Row(key, value)
		return true
	}
	p.r.found = func(err error) bool {
		p.damage = fmt.Errorf("%w: %w", ErrDamaged, err)
		return false
	}
	return p
}

// Write implements io.Writer. The first call must be with the first page.
func (p *proofreader) Write(b []byte) (int, error) {
	if p.at == 0 {
		if err := p.begin(b); err != nil {
			return 0, err
		}
	}
	m := p.r.last
	for rest := b; len(rest) > 0 && p.damage == nil; {
		piece := rest[:min(int64(len(rest)), m.pageSize-p.at%m.pageSize)]
		if len(p.node) > 0 || !p.r.isUsed(uint64(p.at/m.pageSize)) {
			p.take(piece)
		}
		p.at, rest = p.at+int64(len(piece)), rest[len(piece):]
	}
	if p.at == m.size() && p.damage == nil {
		p.end()
	}
	return len(b), p.damage
}

func (p *proofreader) end() {
	if p.unmet != (Hash{}) {
		p.r.damaged("its branches speak of other pages than it has")
	} else if err := p.auditor.Err(); err != nil {
		p.r.found(err)
	}
}

func (p *proofreader) begin(first []byte) (err error) {
	defer turnFault(&err)()
	var ok bool
	if p.r.last, ok = readBoltMeta(first); !ok {
		return errors.New("its first page is not understood")
	}
	if err := p.r.begin(p.r.last.size()); err != nil {
		return err
	}
	if p.root = p.r.allButRows(); p.root != 0 {
		p.unmet = nodeHash(p.root, nil)
	}
	return nil
}

// take adds the bytes at p.at, which are of one page, to the present node.
func (p *proofreader) take(piece []byte) {
	pageSize := p.r.last.pageSize
	id := uint64((p.at - int64(len(p.node))) / pageSize)
	if p.node = append(p.node, piece...); int64(len(p.node)) == pageSize {
		var err error
		if p.size, err = p.r.claim(id, p.node, p.r.use); err != nil {
			p.r.damaged("%w", err)
			return
		}
		p.node = slices.Grow(p.node, int(p.size-pageSize))
	}
	if int64(len(p.node)) == p.size {
		p.read(id)
		p.node = p.node[:0]
	}
}

// read looks at a node that has come.
func (p *proofreader) read(id uint64) {
	all, isLeaf, err := orderedElements(p.node, nil, nil)
	if err != nil {
		p.r.damaged("page %d: %w", id, err)
		return
	}
	var first []byte
	if id != p.root && len(all) > 0 {
		first = all[0].key
	}
	p.unmet = p.unmet.Sub(nodeHash(id, first))
	for _, e := range all {
		if isLeaf {
			p.r.readRow(e)
		} else {
			p.unmet = p.unmet.Add(nodeHash(e.page, e.key))
		}
	}
}

func nodeHash(page uint64, first []byte) Hash {
	return RowHash(first, binary.BigEndian.AppendUint64(nil, page))
}
