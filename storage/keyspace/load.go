package keyspace

import (
	"bytes"
	"math/rand/v2"

	"github.com/parlorchat/parlor/storage"
)

// Where rows are on the disk only, a command that looks up thousands would wait for each, and in the state machine
// everybody with it. What is here has them read together beforehand. It counts for no budget and keeps no object: what
// a write does must not depend on whether the table of its node was cold.

// Wanted is a key that a command will ask for soon, with the fields or members that it names.
type Wanted struct {
	DB       uint8
	Key      []byte
	Elements [][]byte
	times    bool // when these expire is asked too
}

// MostWanted is how many keys, and how many elements, Load takes at a time.
const MostWanted = 1024

// Cold says whether rows had to be read from the disk lately: if not, Load is not worth
// its time.
func (t *Tx) Cold() bool {
	table, ok := t.rows.(storage.Loader)
	return ok && table.Cold()
}

// Load waits for the disk once for all keys that are wanted, and once more for their
// elements, where commands would wait for each. It changes nothing, and does nothing
// Within a limit.
func (t *Tx) Load(wanted []Wanted) {
	if _, ok := t.rows.(storage.Loader); !ok {
		return
	}
	wanted = wanted[:min(len(wanted), MostWanted)]
	rows := make([][]byte, 0, len(wanted))
	for _, w := range wanted {
		rows = t.keyRows(rows, w)
	}
	t.loadRows(rows)
	rows = rows[:0]
	for _, w := range wanted {
		if len(w.Elements) == 0 {
			continue
		}
		o := t.wantedObject(w)
		for i := 0; i < len(w.Elements) && len(rows) < MostWanted; i++ {
			rows = t.elementRows(rows, &o, w.Elements[i], w.times)
		}
	}
	t.loadRows(rows)
}

// LoadedTogether is for how many steps of a loop the disk is waited for at a time.
const LoadedTogether = 64

// ahead says up to below which step a loop of n is to load when it comes to step i, if at all.
func (t *Tx) ahead(i, n int) (to int, now bool) {
	return min(n, i+LoadedTogether), i%LoadedTogether == 0 && i+1 < n && t.Cold()
}

// LoadAhead is called before each step i of a loop of n that look something up. While the table is cold, it
// loads that for many steps at a time: wants appends what one will ask for.
func (t *Tx) LoadAhead(i, n int, wants func(wanted []Wanted, i int) []Wanted) {
	if to, now := t.ahead(i, n); now {
		t.Load(gather(i, to, wants))
	}
}

// Names are what the steps of a loop are about.
type Names struct {
	args [][]byte
	each int // arguments
}

// Each has a step for each name.
func Each(names [][]byte) Names { return Names{names, 1} }

// EachPair has a step for the first argument and every second one after it.
func EachPair(pairs [][]byte) Names { return Names{pairs, 2} }

// namesAhead gives those that are to be loaded before step i.
func (t *Tx) namesAhead(i int, names Names) [][]byte {
	to, now := t.ahead(i, (len(names.args)+names.each-1)/names.each)
	if !now {
		return nil
	}
	return gather(i, to, func(some [][]byte, i int) [][]byte { return append(some, names.args[i*names.each]) })
}

// LoadKeys is LoadAhead for keys of the database.
func (t *Tx) LoadKeys(i int, keys Names) {
	var rows [][]byte
	for _, key := range t.namesAhead(i, keys) {
		rows = t.keyRows(rows, Wanted{DB: t.db, Key: key})
	}
	t.loadRows(rows)
}

// LoadElements is LoadAhead for fields or members of a key.
func (t *Tx) LoadElements(i int, key []byte, elements Names) {
	if some := t.namesAhead(i, elements); some != nil {
		t.Load([]Wanted{{DB: t.db, Key: key, Elements: some}})
	}
}

// loadElements is LoadElements for who has the object.
func (t *Tx) loadElements(i int, o *object, elements Names) {
	if !o.apart {
		return
	}
	var rows [][]byte
	for _, element := range t.namesAhead(i, elements) {
		rows = t.elementRows(rows, o, element, false)
	}
	t.loadRows(rows)
}

// LoadTimes is LoadElements for who asks when fields expire.
func (t *Tx) LoadTimes(i int, key []byte, fields Names) {
	if some := t.namesAhead(i, fields); some != nil {
		t.Load([]Wanted{{DB: t.db, Key: key, Elements: some, times: true}})
	}
}

// loadAhead is LoadAhead for who knows the rows.
func (t *Tx) loadAhead(i, n int, needs func(rows [][]byte, i int) [][]byte) {
	if to, now := t.ahead(i, n); now {
		t.loadRows(gather(i, to, needs))
	}
}

func gather[T any](from, to int, add func(all []T, i int) []T) (all []T) {
	for i := from; i < to; i++ {
		all = add(all, i)
	}
	return all
}

// loadRows is given none unless the table is a storage.Loader.
func (t *Tx) loadRows(rows [][]byte) {
	if len(rows) > 0 {
		t.rows.(storage.Loader).Load(rows)
	}
}

// keyRows appends the row of a key, if there can be one.
func (t *Tx) keyRows(rows [][]byte, w Wanted) [][]byte {
	if len(w.Key) > MaxKey {
		return rows
	}
	return append(rows, append(t.roomPrefix(nil, rowMeta, slotOf(w.DB, w.Key)), w.Key...))
}

// wantedObject is the zero object if there is none. So it is for all keys once elements of a long string were wanted:
// each look at that takes milliseconds, and a command that fails before it looks itself pays for none.
func (t *Tx) wantedObject(w Wanted) (o object) {
	rows := t.keyRows(nil, w)
	if len(rows) == 0 || t.misled {
		return object{}
	}
	value, ok := t.rows.Get(rows[0])
	if t.misled = len(value) > MaxElement; !ok || o.decode(value) != nil {
		return object{}
	}
	return o
}

// elementRows appends the rows of a field or member, if it has any of its own. That of a field's time is
// among them if it is asked for, or will be looked at in any case.
func (t *Tx) elementRows(rows [][]byte, o *object, element []byte, time bool) [][]byte {
	prefix := o.placedRows()
	if prefix == nil || len(element) > MaxElement {
		return rows
	}
	if o.timed != 0 && (time || t.MayChange()) || t.someDue(o) {
		rows = append(rows, timeOfRow(nil, o.id, element))
	}
	return append(rows, append(appendPlace(prefix, place(element)), element...))
}

// placedRows is what comes before the place in the rows of an object's fields or members; nil: it has no such rows.
func (o *object) placedRows() []byte {
	switch {
	case !o.apart:
	case o.typ == Hash:
		return appendID(nil, rowHash, o.id)
	case o.typ == Set:
		return appendID(nil, rowSet, o.id)
	case o.typ == ZSet:
		return append(appendID(nil, rowZSet, o.id), '0')
	}
	return nil
}

// Drawing gives the numbers that r would, for n or more calls of HRandom, SRandom or ZRandom with a key of so many
// elements. It takes them from r early, to load the rows that they lead to.
func (t *Tx) Drawing(key []byte, elements, n int64, r *rand.Rand) *rand.Rand {
	if n < 2 || elements <= drawnByRank {
		return r
	}
	return rand.New(&drawing{t: t, key: bytes.Clone(key), left: n, r: r})
}

type drawing struct {
	t     *Tx
	key   []byte
	left  int64 // elements
	r     *rand.Rand
	early []uint64 // two for each, as randomRow takes them
}

// Uint64 implements rand.Source.
func (d *drawing) Uint64() (next uint64) {
	if len(d.early) == 0 {
		if d.left == 0 {
			return d.r.Uint64()
		}
		d.draw()
	}
	next, d.early = d.early[0], d.early[1:]
	return next
}

func (d *drawing) draw() {
	n := min(d.left, LoadedTogether)
	d.left, d.early = d.left-n, make([]uint64, 2*n)
	for i := range d.early {
		d.early[i] = d.r.Uint64()
	}
	if !d.t.Cold() {
		return
	}
	o := d.t.wantedObject(Wanted{DB: d.t.db, Key: d.key})
	if prefix := o.placedRows(); prefix != nil {
		d.t.loadRows(gather(0, int(n), func(rows [][]byte, i int) [][]byte { return append(rows, drawnRow(prefix, d.early[2*i])) }))
	}
}
