package storage

import (
	"bytes"
	"errors"
	"time"
)

// view is the table at one instant: two layers in memory over the data file.
type view struct {
	active *overlay
	frozen *overlay // nil unless a checkpoint is being written
	base   *base
	gaps   *gaps // nil: none are known of this state
	state  State
}

// inMemory looks for a row in the overlays; a nil value is a tombstone.
func (v *view) inMemory(key []byte) (value []byte, ok bool) {
	if value, ok := v.active.get(key); ok {
		return value, true
	}
	if v.frozen != nil {
		return v.frozen.get(key)
	}
	return nil, false
}

// getPart is fileRows.GetPart for who is patient.
func (v *view) getPart(key []byte, e extent, p patience) (part []byte, length int) {
	if value, ok := v.inMemory(key); ok {
		return e.of(value)
	}
	part, length, _ = v.base.rows.GetPart(key, e, p)
	return part, length
}

// walk is how rows are walked.
type walk struct {
	lasting  bool // rows of the data file are copied before fn sees them
	most     int  // deleted rows that may be passed; 0: any number
	patience patience
}

// ascend merges the layers. It is not done if it has passed too many deleted rows, or
// has given up for the disk.
func (v *view) ascend(from, to []byte, w walk, fn func(key, value []byte) bool) (done bool) {
	m := newMerge(v, from, to, w.patience)
	defer m.release()
	var ok bool
	enough := v.gaps.enough()
	passed := 0
	dead, since := 0, from // deleted rows just now, and where they begin:
	var last []byte        // behind this row, if it is not nil
	if gap, known := v.gaps.at(from); known {
		dead, since, ok = enough, gap.from, m.first(gap.to)
	} else {
		ok = m.first(from)
	}
	found := func(to []byte) {
		if dead < enough {
			return
		}
		if last != nil {
			since = append(bytes.Clone(last), 0)
		}
		v.gaps.add(since, to)
	}
	for ok {
		if m.value == nil {
			if dead++; mayBeGap(dead, enough) {
				if gap, known := v.gaps.at(m.key); known {
					dead, ok = enough, m.first(gap.to)
					continue
				}
			}
			if passed++; passed == w.most {
				found(append(bytes.Clone(m.key), 0))
				return false
			}
			ok = m.next()
			continue
		}
		if dead > 0 {
			found(m.key)
			dead = 0
		}
		if !m.give(1, w.lasting, fn) {
			return !m.gaveUp()
		}
		last = m.key
		ok = m.next()
	}
	if m.gaveUp() {
		return false
	}
	found(to)
	return true
}

// mayBeGap says whether to ask for a gap at a deleted row, of which so many have come in a row; a
// gap counts as enough of them. It is asked at the first, right behind a gap, which is half
// of one if a row has come and gone in it, and now and then.
func mayBeGap(dead, enough int) bool {
	return dead == 1 || dead%16 == 0 || dead > enough && dead-enough <= 2
}

// descend is ascend in the other direction.
func (v *view) descend(from, to []byte, w walk, fn func(key, value []byte) bool) (done bool) {
	m := newMerge(v, from, to, w.patience)
	defer m.release()
	var ok bool
	enough := v.gaps.enough()
	passed := 0
	dead, until := 0, to // deleted rows just now, and what they end before
	found := func(from []byte) {
		if dead >= enough {
			v.gaps.add(from, until)
		}
	}
	if gap, known := v.gaps.below(to); known {
		dead, until, ok = enough, gap.to, m.last(gap.from)
	} else {
		ok = m.last(to)
	}
	for ok {
		if m.value == nil {
			if dead++; mayBeGap(dead, enough) {
				if gap, known := v.gaps.at(m.key); known {
					dead, ok = enough, m.last(gap.from)
					continue
				}
			}
			if passed++; passed == w.most {
				found(m.key)
				return false
			}
			ok = m.prev()
			continue
		}
		if dead > 0 {
			found(append(bytes.Clone(m.key), 0))
			dead = 0
		}
		if !m.give(-1, w.lasting, fn) {
			return !m.gaveUp()
		}
		until = m.key
		ok = m.prev()
	}
	if m.gaveUp() {
		return false
	}
	found(from)
	return true
}

// live is a DB as a Reader for those who hold its lock.
type live DB

func (l *live) Get(key []byte) ([]byte, bool) {
	value, _, _ := l.find(key, wholeValue(), patience{})
	return value, value != nil
}

// GetSoon implements Hurried.
func (l *live) GetSoon(key []byte) (value []byte, ok, done bool) {
	value, _, done = l.find(key, wholeValue(), patience{none: true})
	return value, value != nil, done
}

// GetPart implements Partial.
func (l *live) GetPart(key []byte, at, n int) (part []byte, length int, done bool) {
	return l.find(key, extent{at, n}, patience{none: true})
}

func (l *live) find(key []byte, e extent, p patience) (part []byte, length int, done bool) {
	if value, ok := (*DB)(l).aboveFile(key); ok {
		part, length = e.of(value)
		return part, length, true
	}
	if part, length, done = l.base.rows.GetPart(key, e, p); done && len(part) == length && l.recent.takes(row{key, part}) {
		l.popular.note(l.base, key, part)
	}
	return part, length, done
}

func (l *live) Ascend(from, to []byte, fn func(key, value []byte) bool) {
	l.view.ascend(from, to, walk{}, fn)
}

func (l *live) Descend(from, to []byte, fn func(key, value []byte) bool) {
	l.view.descend(from, to, walk{}, fn)
}

func (l *live) Room(slot int) Room { return l.state.Rooms[slot] }

// Cold implements Loader.
func (l *live) Cold() bool { return l.base.rows.tree.cold() }

// Load implements Loader.
func (l *live) Load(keys [][]byte) { l.base.load(keys, (*DB)(l).aboveFile, patience{}) }

// mostPassed is how many deleted rows who is in a hurry passes.
const mostPassed = 4096

// AscendSoon implements Hurried.
func (l *live) AscendSoon(from, to []byte, fn func(key, value []byte) bool) (done bool) {
	return l.ready(from, to) && l.view.ascend(from, to, walk{most: mostPassed, patience: patience{none: true}}, fn)
}

// DescendSoon implements Hurried.
func (l *live) DescendSoon(from, to []byte, fn func(key, value []byte) bool) (done bool) {
	return l.ready(from, to) && l.view.descend(from, to, walk{most: mostPassed, patience: patience{none: true}}, fn)
}

// ready says whether the rows of a range are in order. If not, the next Walk sees to
// that first.
func (l *live) ready(from, to []byte) bool {
	// The frozen overlay is brought into order by who writes it.
	return (*DB)(l).askOrder(l.active, from, to) && (l.frozen == nil || l.frozen.disorderIn(from, to) < 0)
}

// aboveFile looks for a row in the overlays and among the recent ones; a nil value is a
// tombstone. The caller holds mu.
func (db *DB) aboveFile(key []byte) (value []byte, ok bool) {
	if value, ok := db.inMemory(key); ok {
		return value, true
	}
	return db.recent.get(key)
}

// View calls fn with the table at one instant. Writers wait for fn, so it must
// be short, do no I/O and not call the DB again. What the Reader returns dies
// with fn.
func (db *DB) View(fn func(Reader, State) error) error {
	defer db.keepPopular()
	db.mu.RLock()
	defer db.mu.RUnlock()
	if db.closed {
		return ErrClosed
	}
	return fn((*live)(db), db.state)
}

// Errors of readers.
var (
	// ErrClosed: the table was closed.
	ErrClosed = errors.New("the table is closed")
	// ErrExpired: a Snapshot was used for longer than Options.ReaderLifetime.
	// Whatever was read from it may be incomplete.
	ErrExpired = errors.New("a long read exceeded its time: read less at once, as SCAN and its kin do, or when fewer others read much")
)

// Snapshot is the table at one instant, for long reads: it does not keep
// writers waiting, but it keeps pages of the data file from being used again
// and so has a limited lifetime. After that it reads nothing and Err says so.
// It is for one goroutine at a time.
type Snapshot struct {
	view
	db       *DB
	deadline time.Time
	expired  bool
	closed   bool
	turn     turn       // needed in a Walk
	passed   int        // rows since the time was asked for
	waits    int        // see Waits
	counts   *counts    // of the table that this was taken of
	known    []*counted // the ranges that it knew then
	counting *counting  // a range that this one is to count; nil: none
	counted  *counted   // it has; nil: none
}

// Snapshot gives the table as it is now. The caller must Close it.
func (db *DB) Snapshot() (*Snapshot, error) { return db.snapshot(false) }

// snapshot is Snapshot. One that counts is to count the range that somebody has
// asked for in vain, if there is one.
func (db *DB) snapshot(counts bool) (*Snapshot, error) {
	s := &Snapshot{db: db, passed: rowsUntimed, deadline: time.Now().Add(db.opt.ReaderLifetime)}
	if db.shareCopy(s, counts) {
		return s, nil
	}
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.closed {
		return nil, ErrClosed
	}
	if db.copied == nil {
		db.copied = db.active.copy()
		db.copied.still = true
	}
	db.fill(s, counts)
	return s, nil
}

// shareCopy uses the copy that an earlier reader made, if nothing was written
// since: a copy makes the following writes dearer.
func (db *DB) shareCopy(s *Snapshot, counts bool) bool {
	db.mu.RLock()
	defer db.mu.RUnlock()
	if db.closed || db.copied == nil {
		return false
	}
	db.fill(s, counts)
	return true
}

func (db *DB) fill(s *Snapshot, counts bool) {
	s.view = db.view
	s.active, s.gaps = db.copied, nil
	s.base.retain()
	if counts {
		s.counts, s.counting = db.counts, db.counts.begin()
		s.known = db.counts.share()
	}
}

// Walk calls fn with a Snapshot and closes it. If fn reads much it takes turns with
// others who do (turns.go), so it must not wait for anything, nor Walk again. After
// Options.ReaderLifetime it is ended by a panic wherever it reads, and Walk fails with
// ErrExpired. Walk does before what those in a hurry found to take too long.
func (db *DB) Walk(fn func(Reader, State) error) error {
	t := turn{of: &db.turns}
	defer t.end()
	return db.walk(&t, fn)
}

// WalkInLine is Walk for an fn that can begin again. Where so many read much that fn has waited
// for them for a sixth of its lifetime, it is ended; await waits on, for as long as it likes, and
// fn is called again, with a newer Snapshot. An error of await is returned.
//
// If fn succeeds, then is called, without a Snapshot but in fn's place among those who read much. It
// may wait until there is room for what was read.
func (db *DB) WalkInLine(await AwaitSeat, fn func(Reader, State) error, then func()) error {
	t := turn{of: &db.turns, stays: db.opt.ReaderLifetime / 6}
	defer t.end()
	err := db.walk(&t, fn)
	for t.crowded { // twice at most: he keeps his seats
		if err = t.sit(await); err == nil {
			err = db.walk(&t, fn)
		}
	}
	if err == nil {
		then()
	}
	return err
}

// walk calls fn once, and leaves the reader the seats that he has come to have.
func (db *DB) walk(t *turn, fn func(Reader, State) error) (err error) {
	db.tidy()
	s, err := db.snapshot(true)
	if err != nil {
		return err
	}
	defer s.Close()
	s.turn = *t
	defer func() {
		s.turn.leave()
		*t = s.turn
		if s.expired { // else a panic is somebody else's
			_, err = recover(), ErrExpired
		}
	}()
	return fn(s, s.state)
}

// State gives the state that belongs to the rows.
func (s *Snapshot) State() State { return s.state }

// Err is ErrExpired if a read was refused.
func (s *Snapshot) Err() error {
	if s.expired {
		return ErrExpired
	}
	return nil
}

// Close frees the pages of the data file. What was read dies with it.
func (s *Snapshot) Close() {
	if !s.closed {
		s.closed = true
		s.endCounting(nil)
		s.base.release()
	}
}

// Rest is for a reader whom nobody waits for: he leaves disk and processor to others for d, and
// for 100 ms at most. Not while writers press, who need the memory and the pages that he keeps.
func (s *Snapshot) Rest(d time.Duration) {
	if d > 0 && !s.db.pressed() {
		s.db.rest(d)
	}
}

// rowsUntimed is after how many rows a Snapshot asks for the time again.
const rowsUntimed = 64

// goesOn is told of rows before the reader has them, and says whether he may.
func (s *Snapshot) goesOn(rows int) bool {
	if s.passed += rows; s.passed >= rowsUntimed && !s.expired {
		now := time.Now()
		s.expired = now.After(s.deadline) || !s.turn.work(s.passed, now, s.deadline)
		s.passed = 0
	}
	if s.expired && s.turn.of != nil {
		panic(ErrExpired) // who looks for a row that must be there would never end
	}
	return !s.expired
}

// Work implements Worker.
func (s *Snapshot) Work(rows int) { s.goesOn(rows) }

// Holds implements Worker.
func (s *Snapshot) Holds(bytes int) {
	if bytes > s.turn.bytes {
		s.turn.bytes = bytes
		s.goesOn(rowsUntimed)
	}
}

func (s *Snapshot) patience() patience { return patience{turn: &s.turn, waits: &s.waits} }

// searchRows is how many rows are passed in the time that it takes to find one.
const searchRows = 4

// Get implements Reader.
func (s *Snapshot) Get(key []byte) ([]byte, bool) {
	value, _, _ := s.GetPart(key, 0, MaxValue)
	return value, value != nil
}

// GetPart implements Partial. It is always done.
func (s *Snapshot) GetPart(key []byte, at, n int) (part []byte, length int, done bool) {
	part, length = s.getPart(key, extent{at, n}, s.patience())
	if shelf := s.active.shelves[key[0]]; shelf != nil && !shelf.ready() {
		s.db.disordered.Store(int32(key[0]) + 1) // it was a long search
	}
	if s.turn.bytes += len(part); !s.goesOn(searchRows + len(part)/RowBytes) {
		return nil, 0, true
	}
	return part, length, true
}

// Cold implements Loader.
func (s *Snapshot) Cold() bool { return s.base.rows.tree.cold() }

// Load implements Loader.
func (s *Snapshot) Load(keys [][]byte) {
	if s.goesOn(len(keys)) {
		s.base.load(keys, s.inMemory, s.patience())
	}
}

// Room implements Reader.
func (s *Snapshot) Room(slot int) Room { return s.state.Rooms[slot] }

// Ascend implements Reader.
func (s *Snapshot) Ascend(from, to []byte, fn func(key, value []byte) bool) {
	if s.goesOn(searchRows) {
		s.askOrder(from, to)
		s.view.ascend(from, to, walk{patience: s.patience()}, s.whileAlive(fn))
	}
}

// Descend implements Reader.
func (s *Snapshot) Descend(from, to []byte, fn func(key, value []byte) bool) {
	if s.goesOn(searchRows) {
		s.askOrder(from, to)
		s.view.descend(from, to, walk{patience: s.patience()}, s.whileAlive(fn))
	}
}

// askOrder is told of a range that is about to be walked. What a Walk has to sort for that is sorted in his copy
// alone, and would be in that of each who comes after him.
func (s *Snapshot) askOrder(from, to []byte) {
	if s.turn.of != nil {
		s.db.askOrder(s.active, from, to)
	}
}

func (s *Snapshot) whileAlive(fn func(key, value []byte) bool) func(key, value []byte) bool {
	return func(key, value []byte) bool {
		s.turn.bytes += len(key) + len(value)
		return s.goesOn(1+len(value)/RowBytes) && fn(key, value)
	}
}
