package keyspace

import "github.com/parlorchat/parlor/storage"

// limited is a Reader for who must not look at much: who does is ended by a
// panic, wherever he is, so that no command need know of it.
type limited struct {
	storage.Reader
	hurried    storage.Hurried // the same; nil: it never takes long
	most, left int             // rows
}

type tooMuch struct{}

func (l *limited) look(value []byte) { l.Work(1 + len(value)/storage.RowBytes) }

// Work implements storage.Worker.
func (l *limited) Work(rows int) {
	if l.left -= rows; l.left < 0 {
		l.end()
	}
}

// Holds implements storage.Worker.
func (l *limited) Holds(bytes int) {
	if bytes/storage.RowBytes > l.most {
		l.end()
	}
}

func (l *limited) Get(key []byte) (value []byte, ok bool) {
	done := true
	if l.hurried == nil {
		value, ok = l.Reader.Get(key)
	} else {
		value, ok, done = l.hurried.GetSoon(key)
	}
	if !done {
		l.end()
	}
	l.look(value)
	return value, ok
}

// GetPart implements storage.Partial. It is not done only where the Reader has no such method.
func (l *limited) GetPart(key []byte, at, n int) (part []byte, length int, done bool) {
	rows, ok := l.Reader.(storage.Partial)
	if !ok {
		return nil, 0, false
	}
	if part, length, done = rows.GetPart(key, at, n); !done {
		l.end()
	}
	l.look(part)
	return part, length, true
}

func (l *limited) Ascend(from, to []byte, fn func(key, value []byte) bool) {
	if l.hurried == nil {
		l.Reader.Ascend(from, to, l.looking(fn))
	} else if !l.hurried.AscendSoon(from, to, l.looking(fn)) {
		l.end()
	}
}

func (l *limited) Descend(from, to []byte, fn func(key, value []byte) bool) {
	if l.hurried == nil {
		l.Reader.Descend(from, to, l.looking(fn))
	} else if !l.hurried.DescendSoon(from, to, l.looking(fn)) {
		l.end()
	}
}

// Before implements storage.Counter.
func (l *limited) Before(prefix, key []byte) (n int64, ok bool) {
	l.look(nil)
	return countBefore(l.Reader, prefix, key)
}

// At implements storage.Counter.
func (l *limited) At(prefix []byte, n int64) (key []byte, ok bool) {
	l.look(nil)
	return keyAt(l.Reader, prefix, n)
}

// Passed implements storage.Counter.
func (l *limited) Passed(prefix []byte, some, all int64) { tellPassed(l.Reader, prefix, some, all) }

func (l *limited) end() {
	l.left = -1
	panic(tooMuch{})
}

func (l *limited) looking(fn func(key, value []byte) bool) func(key, value []byte) bool {
	return func(key, value []byte) bool {
		l.look(value)
		return fn(key, value)
	}
}

// StepsOfARow is how many steps of a tight loop are as much Work as a row.
const StepsOfARow = 64

// Work is for commands that work long on few rows: they call it before they do as much as it is
// to pass so many, some 100 ns each. It counts for Within and Afford, and a long reader may wait
// for his turn.
func (t *Tx) Work(rows int) {
	t.budget.work(int64(rows))
	if w, ok := t.rows.(storage.Worker); ok {
		w.Work(rows)
	}
}

// keptStep is after how many further bytes the rows are told what a reader keeps.
const keptStep = 64 << 10

// Keep is for reads that may answer far more than they pass, as with the same value again and again: they call it
// before they copy so many bytes. It counts for Within, and a long reader may wait until there is room for
// him. For a writer it is nothing: see Hold.
func (t *Tx) Keep(bytes int) {
	if t.w != nil {
		return
	}
	before := t.kept
	if t.kept += bytes; t.kept/keptStep == before/keptStep {
		return
	}
	if w, ok := t.rows.(storage.Worker); ok {
		w.Holds(t.kept)
	}
}

// Within calls fn, which reads from t, a reader. If it looks at more than so many
// rows, of which a large value is several, or reading takes long for other reasons
// (storage.Hurried), it is ended in the middle, and Within says that it is not done.
func (t *Tx) Within(rows int, fn func()) (done bool) {
	all := t.rows
	hurried, _ := all.(storage.Hurried)
	t.limit, t.kept = limited{all, hurried, rows, rows}, 0
	t.rows = &t.limit
	defer func() {
		t.rows = all
		if t.limit.left < 0 { // else a panic is somebody else's
			done = recover() == nil
		}
	}()
	fn()
	return true
}
