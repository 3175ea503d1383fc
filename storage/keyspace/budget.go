package keyspace

// What a command writes, and gathers to that end, is in the memory of every node until its entry is done. A key may be
// larger than that memory, and a few bytes ask to copy it. So writers count what they take before they take it, by
// figures that are the same on every machine: they are part of what an entry means.
const (
	rowCost  = 256 // bytes that a row which is set or deleted takes besides its own: in the overlay, and to be undone
	laidCost = 48  // … if it is laid with others (storage.Writer.SetRun), or waits in an edit
	heldCost = 64  // … an element in a slice that grows and is sorted
)

// budget is what the command that runs has spent, and may; bytes. Most is 0 outside of Afford.
type budget struct{ spent, most int64 }

type overBudget struct{}

// Afford calls fn, which writes to t, and tells how many bytes of memory it has taken. If that would be more than
// most, which is positive, it is ended in the middle and not done: the caller has to roll back then (see NewWriter).
func (t *Tx) Afford(most int64, fn func()) (spent int64, done bool) {
	t.budget = budget{most: most}
	defer func() {
		if t.budget.most == 0 { // else a panic is somebody else's
			if p := recover(); p != (overBudget{}) {
				panic(p)
			}
			t.borrowed = false
		}
		spent, t.budget = t.budget.spent, budget{}
	}()
	fn()
	return 0, true
}

// Hold is called by a command before it keeps so many elements of a key, which have so many bytes of their
// own together. It counts for Afford, and has no effect elsewhere.
func (t *Tx) Hold(elements int64, bytes int) { t.spend(elements*heldCost + int64(bytes)) }

func (t *Tx) spend(bytes int64) {
	switch b := &t.budget; {
	case b.most == 0:
	case b.spent+bytes > b.most:
		b.most = 0 // what is deferred may write
		panic(overBudget{})
	default:
		b.spent += bytes
	}
}

func (t *Tx) setRow(key, value []byte) {
	t.spend(rowCost + int64(len(key)+len(value)))
	t.w.Set(key, value)
}

func (t *Tx) deleteRow(key []byte) {
	t.spend(rowCost + int64(len(key)))
	t.w.Delete(key)
}
