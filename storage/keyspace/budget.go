package keyspace

import (
	"bytes"
	"sync/atomic"

	"github.com/parlorchat/parlor/storage"
)

// What a command writes, and gathers to that end, is in the memory of every node until its entry is done, and no node
// does anything else meanwhile. A few bytes ask to copy a key that is larger than that memory, or to search it for an
// hour. So writers count what they take before they take it, by figures that are the same on every machine, wherever
// its rows are: they are part of what an entry means.

// Cost is what commands take of a node.
type Cost struct {
	Memory int64 // bytes
	Work   int64 // besides filling that: as much as it is to pass so many rows, some 100 ns each
}

// AllWork is Work, and that of filling the memory.
func (c Cost) AllWork() int64 { return c.Work + c.Memory/takenBytes }

// Lack says of which there was too little.
type Lack uint8

// The lacks.
const (
	NoLack Lack = iota
	LackOfMemory
	LackOfTime
)

// Of memory.
const (
	rowCost  = 256 // bytes that a row which is set or deleted takes besides its own: in the overlay, and to be undone
	laidCost = 48  // … if it is laid with others (storage.Writer.SetRun), or waits in an edit
	heldCost = 64  // … an element in a slice that grows and is sorted
)

// Of work.
const (
	searchWork = 8                    // to find a row, or where a walk begins
	takenBytes = 32                   // of memory that is taken are as much work as a row
	givenBytes = storage.RowBytes / 4 // of rows that are read are: a writer gets copies
)

// budget is what the command that runs has spent, and may.
type budget struct {
	on          bool // within Afford, until something lacks
	spent, most Cost
	opened      []byte // row of the long value that was counted last
	question    *Question
}

// Question is how another goroutine gets word from a writer who takes long: it sets Asked, and within Afford the writer
// clears that and calls Answer when he comes to his next row. Answer must not use the Tx.
type Question struct {
	Asked  atomic.Bool
	Answer func()
}

// Heed has t, a writer, answer q until it is renewed.
func (t *Tx) Heed(q *Question) { t.budget.question = q }

// Afford calls fn, which uses t, a writer, and tells what it has taken. If that would be more than most, it is ended
// in the middle and not done: the caller has to roll back then (see NewWriter).
func (t *Tx) Afford(most Cost, fn func()) (spent Cost, lack Lack) {
	idle := budget{question: t.budget.question}
	t.budget = budget{on: true, most: most, question: idle.question}
	defer func() {
		if !t.budget.on { // else a panic is somebody else's
			p := recover()
			if lack, _ = p.(Lack); lack == NoLack {
				panic(p)
			}
			t.borrowed = false
		}
		spent, t.budget = t.budget.spent, idle
	}()
	fn()
	return Cost{}, NoLack
}

// Hold is called by a command before it keeps so many elements of a key, which have so many bytes of their
// own together. It counts for Afford, and has no effect elsewhere.
func (t *Tx) Hold(elements int64, bytes int) { t.spend(elements*heldCost + int64(bytes)) }

func (t *Tx) spend(bytes int64) {
	if b := &t.budget; b.on {
		if b.spent.Memory+bytes > b.most.Memory {
			b.end(LackOfMemory)
		}
		b.spent.Memory += bytes
		b.heed()
	}
}

func (b *budget) work(rows int64) {
	if b.on {
		if b.spent.Work+rows > b.most.Work {
			b.end(LackOfTime)
		}
		b.spent.Work += rows
		b.heed()
	}
}

func (b *budget) heed() {
	if q := b.question; q != nil && q.Asked.Load() {
		q.Asked.Store(false)
		q.Answer()
	}
}

func (b *budget) end(lack Lack) {
	b.on = false // what is deferred may write
	panic(lack)
}

// open counts that an object was asked for, whether the writer still had it or not: that depends on reads, which one
// node alone carries out. Only the one that this command has just had is there for sure.
func (b *budget) open(o *object) {
	rows := int64(len(o.row)+len(o.stored)) / givenBytes
	if len(o.stored) > MaxElement {
		if bytes.Equal(b.opened, o.row) {
			rows = 0
		}
		b.opened = o.row
	}
	b.work(searchWork + rows)
}

// found counts the search for a row, whose value has so many bytes.
func (b *budget) found(key []byte, length int) {
	b.work(searchWork + int64(len(key)+length)/givenBytes)
}

// walk gives fn, with each row counted.
func (b *budget) walk(fn func(key, value []byte) bool) func(key, value []byte) bool {
	if !b.on {
		return fn
	}
	b.work(searchWork)
	return func(key, value []byte) bool {
		b.work(1 + int64(len(key)+len(value))/givenBytes)
		return fn(key, value)
	}
}

// Commands come to their rows by these.

func (t *Tx) getRow(key []byte) (value []byte, ok bool) {
	value, ok = t.rows.Get(key)
	t.budget.found(key, len(value))
	return value, ok
}

func (t *Tx) ascendRows(from, to []byte, fn func(key, value []byte) bool) {
	if t.answering { // a read copies what it answers, and may gather gigabytes that it does not
		t.look(from, to, fn)
		return
	}
	t.rows.Ascend(from, to, t.budget.walk(fn))
}

func (t *Tx) descendRows(from, to []byte, fn func(key, value []byte) bool) {
	t.rows.Descend(from, to, t.budget.walk(fn))
}

// setRow must be told that the table had the row unless it is certain that it has not: see storage.Writer.Insert.
func (t *Tx) setRow(key, value []byte, had bool) {
	t.spend(rowCost + int64(len(key)+len(value)))
	if had {
		t.w.Set(key, value)
	} else {
		t.w.Insert(key, value)
	}
}

// deleteRow is for a row that is there.
func (t *Tx) deleteRow(key []byte) {
	t.spend(rowCost + int64(len(key)))
	t.w.Remove(key)
}
