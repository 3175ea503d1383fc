package storage

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"sort"

	"go.etcd.io/bbolt"
)

// A repair guesses freely and proves at the end: the new file counts only if its rows give the
// state hash that the old one has recorded ("Repair" in DESIGN.md).

// RepairOptions are what the layer above knows of rows.
type RepairOptions struct {
	// Mend is given the rows that could be saved, and gives those that they lack, in any order.
	Mend func(saved Reader, lost Ranges) ([]Row, error)
	// Verify fails unless rows are those of the State.
	Verify func(Reader, State) error
	// Progress hears from time to time how many rows were saved. nil: nobody.
	Progress func(rows int64)
}

// RepairReport is what a repair has found and done.
type RepairReport struct {
	CompactReport         // its Rows were saved from the data file
	Damage        []error // at most maxDamage findings
	Mended        int     // rows that Mend has given
}

// Range is the keys from From on and below To; a nil To has no end.
type Range struct{ From, To []byte }

// Ranges are in order, and apart from each other.
type Ranges []Range

// from gives those that end after a key.
func (rs Ranges) from(key []byte) Ranges {
	return rs[sort.Search(len(rs), func(i int) bool { return rs[i].To == nil || bytes.Compare(rs[i].To, key) > 0 }):]
}

// Has says whether a key is in one of them.
func (rs Ranges) Has(key []byte) bool {
	rs = rs.from(key)
	return len(rs) > 0 && bytes.Compare(rs[0].From, key) <= 0
}

// Of gives those parts of them whose keys begin with a prefix.
func (rs Ranges) Of(prefix []byte) (parts Ranges) {
	for _, r := range rs.from(prefix) {
		if bytes.Compare(r.From, prefix) < 0 {
			r.From = prefix
		}
		if !bytes.HasPrefix(r.From, prefix) {
			break
		}
		if !bytes.HasPrefix(r.To, prefix) {
			r.To = EndOf(prefix)
		}
		parts = append(parts, r)
	}
	return parts
}

// Repair is Compact for a data file that is damaged. It succeeds only if the table is
// as it was written afterwards. ErrDamaged says that it cannot be, and that the old file stays.
func Repair(dir string, opt RepairOptions) (*RepairReport, error) {
	r := new(RepairReport)
	written, err := writeAnew(dir, func(o *offlineFile, c *rowCopy) error {
		f, err := os.Open(o.path)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		return r.fill(c, o, f, opt)
	})
	if err != nil {
		return nil, err
	}
	r.CompactReport = *written
	return r, nil
}

// fill gives an empty copy the rows that o, whose bytes are in file, ought to have.
func (r *RepairReport) fill(c *rowCopy, o *offlineFile, file io.ReaderAt, opt RepairOptions) error {
	c.done = true // rows come in no order
	s := salvage{to: c, progress: opt.Progress}
	if err := s.file(file, o.bolt.Info().PageSize); err != nil {
		return err
	}
	if err := o.copyJournal(c); err != nil {
		return err
	}
	last := o.saved()
	var lacking []row
	err := c.judge(last, func(saved Reader) error {
		rows, err := opt.Mend(saved, s.lost)
		for _, r := range rows {
			lacking = append(lacking, validRow(bytes.Clone(r.Key), bytes.Clone(r.Value)))
		}
		return err
	})
	if err == nil {
		err = c.add(lacking)
	}
	if err != nil {
		return err
	}
	r.Damage, r.Mended = s.damage, len(lacking)
	return c.judge(last, func(rows Reader) error { return opt.Verify(rows, last.state) })
}

// add brings rows into a copy that is done. It sorts them.
func (c *rowCopy) add(rows []row) error {
	slices.SortFunc(rows, func(a, b row) int { return bytes.Compare(a.key, b.key) })
	for some := range slices.Chunk(rows, copySteps().rows) {
		if err := c.mirror(some, copySteps()); err != nil {
			return err
		}
	}
	return nil
}

// judge calls fn with the rows that a copy has so far, as those of a checkpoint. What fn objects is ErrDamaged.
func (c *rowCopy) judge(as saved, fn func(Reader) error) error {
	if err := c.bolt.Update(func(tx *bbolt.Tx) error { return putMeta(tx, as.state, as.meta) }); err != nil {
		return fmt.Errorf("writing the copy: %w", err)
	}
	b, err := newFile(c.bolt, c.path, 0).begin()
	if err != nil {
		return err
	}
	defer b.release()
	return guarded(func() error {
		if err := fn(&offlineFile{base: b}); err != nil {
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		return nil
	})
}
