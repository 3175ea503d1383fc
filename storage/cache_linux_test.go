package storage

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/parlorchat/parlor/testdata/long"
)

// strictPager is a page cache that has nothing but what was asked for and awaited since it
// last forgot: who touches another page of the rows has a fault.
type strictPager struct {
	t      *testing.T
	absent map[int64]bool // by page of the system
	asked  map[int64]bool
	asks   int
	beside func() // what happens while somebody waits; may be nil
}

func systemPages(s span) (pages []int64) {
	for size, p := int64(unix.Getpagesize()), s.from/int64(unix.Getpagesize()); p*size < s.to; p++ {
		pages = append(pages, p)
	}
	return pages
}

func (p *strictPager) has(_ []byte, s span) bool {
	return !slices.ContainsFunc(systemPages(s), func(page int64) bool { return p.absent[page] })
}

func (p *strictPager) ask(_ []byte, s span) {
	p.asks++
	for _, page := range systemPages(s) {
		p.asked[page] = true
	}
}

func (p *strictPager) await(mapped []byte, s span) {
	for _, page := range systemPages(s) {
		if !p.asked[page] {
			p.t.Errorf("page %d is awaited and was not asked for", page)
		}
		delete(p.absent, page)
	}
	p.protect(mapped, s, unix.PROT_READ)
	if p.beside != nil {
		p.beside()
	}
}

func (p *strictPager) protect(mapped []byte, s span, how int) {
	if err := unix.Mprotect(wholePages(mapped, s), how); err != nil {
		p.t.Fatal(err)
	}
}

// coldTable is a table with all its rows in the data file, behind a strictPager.
type coldTable struct {
	*DB
	pager *strictPager
	rows  map[string]string
	keys  []string // in order
}

func newColdTable(t *testing.T, rows map[string]string) *coldTable {
	if unix.Getpagesize() != 4096 {
		t.Skip("what is counted here are pages of 4 KB")
	}
	t.Parallel()
	debug.SetPanicOnFault(true) // of this goroutine
	c := &coldTable{pager: &strictPager{t: t}, rows: rows, keys: slices.Sorted(maps.Keys(rows))}
	c.DB = tempDB(t, Options{pager: c.pager, light: true, leastGap: 2, GarbageBudget: 1 << 20, CompactBytes: -1})
	c.write(1, rows)
	c.checkpoint(t)
	t.Cleanup(c.remember)
	return c
}

func (c *coldTable) write(index uint64, rows map[string]string) {
	var pairs []string
	for k, v := range rows {
		pairs = append(pairs, k, v)
	}
	set(c.DB, index, pairs...)
}

func (c *coldTable) checkpoint(t *testing.T) {
	defer c.Hurry()()
	checkpoint(t, c.DB)
}

// remember brings everything back.
func (c *coldTable) remember() {
	if mapped := c.base.rows.tree.mapped; mapped != nil {
		c.pager.protect(mapped, span{0, int64(len(mapped))}, unix.PROT_READ)
	}
	c.pager.absent, c.pager.asked = map[int64]bool{}, map[int64]bool{}
}

// forget takes all pages of the rows away.
func (c *coldTable) forget() {
	c.remember()
	tree := c.base.rows.tree
	var all []span
	for pages := []uint64{tree.root}; len(pages) > 0; pages = pages[1:] {
		n, _ := nodeAt(tree.mapped, int64(pages[0])*tree.pageSize, tree.pageSize)
		all = append(all, span{n.from, n.from + int64(len(n.bytes))})
		for i := 0; i < n.count && !n.leaf; i++ {
			pages = append(pages, n.child(i))
		}
	}
	for _, s := range joined(all, 0) {
		for _, page := range systemPages(s) {
			c.pager.absent[page] = true
		}
		c.pager.protect(tree.mapped, s, unix.PROT_NONE)
	}
	tree.cache.warmth.Store(0)
	for i := range tree.cache.seen {
		tree.cache.seen[i].Store(0)
	}
}

// costs tells how often the disk is waited for by fn, which begins with nothing in memory, and
// for how many bytes.
func (c *coldTable) costs(fn func()) (waits, bytes uint64) {
	c.forget()
	before := c.Stats()
	fn()
	after := c.Stats()
	return after.DiskWaits - before.DiskWaits, after.DiskBytes - before.DiskBytes
}

func (c *coldTable) batch(fn func(b *Batch)) {
	b := c.Begin()
	defer b.Abort()
	fn(b)
}

func (c *coldTable) walk(t *testing.T, fn func(s *Snapshot)) {
	t.Helper()
	if err := c.Walk(func(r Reader, _ State) error { fn(r.(*Snapshot)); return nil }); err != nil {
		t.Fatal(err)
	}
}

func (c *coldTable) hurried(t *testing.T, fn func(h Hurried)) {
	t.Helper()
	before := c.Stats().DiskWaits
	if err := c.View(func(r Reader, _ State) error { fn(r.(Hurried)); return nil }); err != nil {
		t.Fatal(err)
	}
	if c.Stats().DiskWaits != before {
		t.Fatal("who is in a hurry has waited for the disk")
	}
}

func numbered(n int) string { return fmt.Sprintf("k%06d", n) }

func evenRows(n, size int) map[string]string {
	rows := map[string]string{}
	for i := range n {
		rows[numbered(i)] = strings.Repeat("v", size)
	}
	return rows
}

// mixedRows have even numbers: short and long keys, values of no bytes to many pages.
func mixedRows(r *rand.Rand) map[string]string {
	rows := map[string]string{}
	for i := 0; i < 3000; i += 2 {
		key, size := numbered(i), r.IntN(120)
		switch r.IntN(60) {
		case 0:
			size = wholeNode/2 + r.IntN(2*wholeNode)
		case 1, 2, 3:
			size = r.IntN(12_000)
		case 4, 5, 6, 7:
			key += strings.Repeat("-", r.IntN(6000))
		}
		rows[key] = strings.Repeat(string(rune('a'+i%26)), size)
	}
	return rows
}

// coldRead is a Get, or a walk over up to so many rows.
type coldRead struct {
	from, to []byte
	rows     int // 0: Get of from
	back     bool
}

func (c *coldTable) drawRead(r *rand.Rand) coldRead {
	key := func() []byte {
		if r.IntN(2) == 0 {
			return []byte(c.keys[r.IntN(len(c.keys))])
		}
		return []byte(numbered(r.IntN(3100) - 50))
	}
	read := coldRead{from: key(), rows: []int{0, 0, 1, 3, 40, 400}[r.IntN(6)], back: r.IntN(2) == 0}
	if read.rows > 0 && read.back {
		read.from, read.to = nil, read.from
		if r.IntN(20) == 0 {
			read.to = nil
		}
	}
	return read
}

// expected is what a read gives: keys and values in turn.
func (c *coldTable) expected(read coldRead) (found []string) {
	keys := slices.Clone(c.keys)
	if read.back {
		slices.Reverse(keys)
	}
	for _, k := range keys {
		in := k == string(read.from)
		if read.rows > 0 {
			in = k >= string(read.from) && (read.to == nil || k < string(read.to)) && len(found) < 2*read.rows
		}
		if v, there := c.rows[k]; in && there {
			found = append(found, k, v)
		}
	}
	return found
}

// patient is a Reader as a Hurried that is always done.
type patient struct{ Reader }

func (p patient) GetSoon(key []byte) (value []byte, ok, done bool) {
	value, ok = p.Get(key)
	return value, ok, true
}

func (p patient) AscendSoon(from, to []byte, fn func(k, v []byte) bool) bool {
	p.Ascend(from, to, fn)
	return true
}

func (p patient) DescendSoon(from, to []byte, fn func(k, v []byte) bool) bool {
	p.Descend(from, to, fn)
	return true
}

func (read coldRead) of(h Hurried) (found []string, done bool) {
	take := func(k, v []byte) bool {
		found = append(found, string(k), string(v))
		return len(found) < 2*read.rows
	}
	switch {
	case read.rows == 0:
		value, ok, done := h.GetSoon(read.from)
		if ok {
			take(read.from, value)
		}
		return found, done
	case read.back:
		done = h.DescendSoon(read.from, read.to, take)
	default:
		done = h.AscendSoon(read.from, read.to, take)
	}
	return found, done
}

// Readers of every kind get the right rows, and bbolt touches no page for them that was not
// brought before. Who is in a hurry gives up rather than wait, and what he has seen until
// then, or has taken for deleted, is true.
func TestNobodyTouchesAPageThatIsOnTheDiskOnly(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	c := newColdTable(t, mixedRows(r))
	b := c.Begin()
	for i, k := range c.keys {
		if i%40 > 33 && i%3 > 0 {
			b.Delete([]byte(k))
			delete(c.rows, k)
		}
	}
	b.Commit(State{Index: 2, Term: 1})
	reads, gaveUp := long.Rounds(1200), 0
	for i := range reads {
		if i%12 == 0 {
			c.forget()
		}
		c.base.file.cache.warmth.Store(0)
		read := c.drawRead(r)
		want := c.expected(read)
		check := func(who string, h Hurried) (done bool) {
			found, done := read.of(h)
			if len(found) > len(want) || !slices.Equal(found, want[:len(found)]) || done && len(found) < len(want) {
				t.Fatalf("%s, %.20q to %.20q, %d rows: %d found, %d wanted, or others", who, read.from, read.to, read.rows, len(found)/2, len(want)/2)
			}
			return done
		}
		if i%5 == 0 && read.rows == 0 { // which leaves a lead, and that outlasts the page
			c.batch(func(b *Batch) { b.Load([][]byte{read.from}) })
			if i%3 == 0 {
				c.forget()
			}
		}
		c.hurried(t, func(h Hurried) {
			if !check("in a hurry", h) {
				gaveUp++
			}
		})
		if i%2 == 0 {
			c.batch(func(b *Batch) { check("the state machine", patient{b}) })
		} else {
			c.walk(t, func(s *Snapshot) { check("a long reader", patient{s}) })
		}
		c.hurried(t, func(h Hurried) {
			if !check("in a hurry again", h) && read.rows == 0 {
				t.Fatalf("%.20q was just read, and is still too far for who is in a hurry", read.from)
			}
		})
	}
	if gaveUp < reads/4 {
		t.Errorf("only %d readers have met the disk", gaveUp)
	}
}

func TestTheDiskIsWaitedForOnceForManyPages(t *testing.T) {
	const n, size = 20_000, 200 // 1200 leaves
	c := newColdTable(t, evenRows(n, size))
	var keys [][]byte
	changed := map[string]string{}
	for i := 0; i < n; i += 100 {
		keys, changed[numbered(i)] = append(keys, []byte(numbered(i))), "new"
	}
	all := func(_, _ []byte) bool { return true }
	for _, tc := range []struct {
		what         string
		waits, bytes uint64
		do           func()
	}{
		{"one row", 3, 64 << 10, func() { c.walk(t, func(s *Snapshot) { s.Get(keys[7]) }) }},
		{"200 rows that are told of", 3, 2 << 20, func() {
			c.batch(func(b *Batch) {
				b.Load(slices.Clone(keys))
				for _, k := range keys {
					b.Get(k)
				}
			})
		}},
		{"a short walk", 4, 64 << 10, func() { c.walk(t, func(s *Snapshot) { s.Ascend(keys[7], []byte(numbered(705)), all) }) }},
		{"a walk up", 50, 2 * n * size, func() { c.walk(t, func(s *Snapshot) { s.Ascend(nil, nil, all) }) }},
		{"a walk down", 50, 2 * n * size, func() { c.walk(t, func(s *Snapshot) { s.Descend(nil, nil, all) }) }},
		{"a checkpoint of 200 rows", 12, 2 << 20, func() {
			c.write(2, changed)
			c.checkpoint(t)
		}},
		{"a compaction", 50, 2 * n * size, func() {
			defer c.Hurry()()
			if _, err := c.Compact(t.Context()); err != nil {
				t.Fatal(err)
			}
		}},
	} {
		if waits, bytes := c.costs(tc.do); waits == 0 || waits > tc.waits || bytes > tc.bytes {
			t.Errorf("%s: %d waits for %d bytes, want at most %d for %d", tc.what, waits, bytes, tc.waits, tc.bytes)
		}
	}
}

// A new score in a sorted set of which ranks are asked.
func TestCountsNeedNoDiskForRowsThatAreKnownToComeOrGo(t *testing.T) {
	c := newColdTable(t, evenRows(1000, 100))
	for range 2 {
		c.walk(t, func(s *Snapshot) { s.Before([]byte("k"), []byte(numbered(500))) })
	}
	c.forget()
	before := c.Stats().DiskWaits
	c.batch(func(b *Batch) {
		b.Remove([]byte(numbered(100)))
		b.Insert([]byte(numbered(900)+"+"), nil)
		waits := c.Stats().DiskWaits - before
		if n, ok := b.Before([]byte("k"), []byte(numbered(500))); waits > 0 || !ok || n != 499 {
			t.Errorf("%d waits; %d rows before the middle, known: %v", waits, n, ok)
		}
	})
}

// Disks are sold by the requests that they take in a second.
func TestAWalkAsksForLeavesOfSeveralPagesTogether(t *testing.T) {
	const n = 4000
	c := newColdTable(t, evenRows(n, 3500))
	c.forget()
	before := c.pager.asks
	c.walk(t, func(s *Snapshot) { s.Ascend(nil, nil, func(_, _ []byte) bool { return true }) })
	if asks := c.pager.asks - before; asks > n/10 {
		t.Errorf("%d requests for %d rows", asks, n)
	}
}

// While a slow disk reads what is ahead of it, others find thousands of rows in memory.
func TestAWalkReadsAheadWhateverOthersFind(t *testing.T) {
	c := newColdTable(t, evenRows(20_000, 100))
	walk := func() {
		c.walk(t, func(s *Snapshot) { s.Ascend(nil, nil, func(_, _ []byte) bool { return true }) })
	}
	alone, _ := c.costs(walk)
	c.pager.beside = func() { c.file.cache.warmth.Store(warmAfter) }
	if waits, _ := c.costs(walk); waits != alone {
		t.Errorf("%d waits, and %d where nobody else reads", waits, alone)
	}
}

func TestGarbageIsReadAhead(t *testing.T) {
	rows := map[string]string{}
	for i := range 4000 {
		rows["hobject01"+numbered(i)] = strings.Repeat("v", 200)
	}
	c := newColdTable(t, rows)
	set(c.DB, 2, "gobject01", "h")
	if waits, _ := c.costs(func() { c.checkpoint(t) }); waits > 25 || c.Stats().GarbageCollected != 4001 {
		t.Errorf("%d waits for %d rows in 250 leaves", waits, c.Stats().GarbageCollected)
	}
}

// Large rows share a leaf, and a reader of one does not wait for the others. Nor does he take
// it a page at a time from a table that had seemed to be in memory.
func TestOfALargeLeafOnlyTheRowIsRead(t *testing.T) {
	const size = 1 << 20
	c := newColdTable(t, evenRows(12, size))
	key := []byte(numbered(5))
	get := func() { c.walk(t, func(s *Snapshot) { s.Get(key) }) }
	if waits, bytes := c.costs(get); waits > 4 || bytes < size || bytes > size+size/4 {
		t.Errorf("%d waits for %d bytes", waits, bytes)
	}
	for rows := range 2 {
		c.costs(get)
		c.base.file.cache.warmth.Store(warmAfter)
		beside := coldRead{from: []byte(numbered(4)), rows: rows}
		c.walk(t, func(s *Snapshot) {
			if found, _ := beside.of(patient{s}); !slices.Equal(found, c.expected(beside)) {
				t.Error("the row beside it is another")
			}
		})
	}
}

// Of long rows that are known, the system keeps what is used: keys and sums.
func TestWhatIsNotNeededOfALongRowStaysOnTheDisk(t *testing.T) {
	c := newColdTable(t, evenRows(12, 1<<19))
	key, tree := []byte(numbered(5)), &c.base.rows.tree
	var sums []span
	c.walk(t, func(s *Snapshot) {
		s.GetPart(key, 100_000, 1)
		s.Ascend(nil, nil, func(_, value []byte) bool {
			end := tree.placeOf(value).to
			sums = append(sums, span{end, end + sumSize})
			return true
		})
	})
	_, bytes := c.costs(func() {
		tree.cache.load(tree.mapped, sums, patience{})
		c.walk(t, func(s *Snapshot) {
			s.Get(behind(key))
			s.Ascend(behind(key), []byte(numbered(6)), func(_, _ []byte) bool { return true })
			if part, _, _ := s.GetPart(key, 300_000, 2); string(part) != "vv" {
				t.Errorf("%d bytes are given", len(part))
			}
		})
	})
	if bytes > 64<<10 {
		t.Errorf("%d bytes were read", bytes)
	}
}

// A checkpoint writes the rows that share a leaf with those that have changed, however many
// megabytes that are.
func TestLargeLeavesAreReadAheadOfACheckpoint(t *testing.T) {
	c := newColdTable(t, evenRows(24, mostLoaded/8))
	for i := 0; i < 24; i += 2 {
		set(c.DB, 2, numbered(i), "small")
	}
	if waits, _ := c.costs(func() { c.checkpoint(t) }); waits > 12 {
		t.Errorf("%d waits", waits)
	}
}

// A leaf of which little is left is joined with one beside it, in which nothing has changed.
func TestLeavesThatAreJoinedAreReadAhead(t *testing.T) {
	const rows = 40
	for _, size := range []int{600, 2 * wholeNode} {
		t.Run(fmt.Sprint(size, " bytes"), func(t *testing.T) {
			c := newColdTable(t, evenRows(rows, size))
			// One after the other, so that the first, the last and all between them dwindle.
			for i, k := range rand.Perm(rows)[:rows*3/4] {
				b := c.Begin()
				b.Delete([]byte(numbered(k)))
				b.Commit(State{Index: uint64(2 + i), Term: 1})
				c.forget()
				c.checkpoint(t)
			}
		})
	}
}

// A row that goes is no reason to read another leaf than its own, if enough is left of that.
func TestLeavesThatStayAreReadAlone(t *testing.T) {
	const n = 20_000
	c := newColdTable(t, evenRows(n, 200))
	b := c.Begin()
	for i := 0; i < n; i += n / 100 {
		b.Delete([]byte(numbered(i)))
	}
	b.Commit(State{Index: 2, Term: 1})
	if _, bytes := c.costs(func() { c.checkpoint(t) }); bytes > 150*4096 {
		t.Errorf("%d pages were read for 100 rows", bytes/4096)
	}
}

// bbolt has all leaves of a transaction on the heap, with the rows that have not changed.
func TestFewBytesBesideLargeRowsTakeManyTransactions(t *testing.T) {
	const objects, size, most = 64, 128 << 10, 512 << 10
	body := func(i int) string { return "h" + objectID(i) + "body" }
	seen := func(b *Batch, i int) { b.Set([]byte("h"+objectID(i)+"seen"), []byte("1")) }
	drop := func(b *Batch, i int) { b.Set([]byte("g"+objectID(i)), []byte("h")) }
	for _, tc := range []struct {
		what   string
		change func(b *Batch, i int) // of every second object
		size   int                   // of these
		rows   int                   // that are there then
		copied bool                  // it is the copy of a compaction that is looked at
	}{
		{"rows are added", seen, size, objects * 3 / 2, false},
		{"rows are removed", func(b *Batch, i int) { b.Delete([]byte(body(i))) }, size, objects / 2, false},
		{"large garbage is removed", drop, size, objects / 2, false},
		{"small garbage is removed", drop, 1, objects / 2, false},
		{"a copy is given rows", seen, size, objects * 3 / 2, true},
	} {
		t.Run(tc.what, func(t *testing.T) {
			db := openDB(t, memDir(t), Options{light: true, GarbageBudget: objects, CompactBytes: -1, steps: steps{leaves: most}})
			defer db.Close()
			defer db.Hurry()()
			for i := range objects {
				set(db, uint64(1+i), body(i), strings.Repeat("v", []int{tc.size, size}[i%2]))
			}
			checkpoint(t, db)
			b := db.Begin()
			for i := 0; i < objects; i += 2 {
				tc.change(b, i)
			}
			b.Commit(State{Index: objects + 1, Term: 1})
			db.file.cache.warmth.Store(warmAfter)

			bolt, write := db.file.bolt, func() { checkpoint(t, db) }
			if tc.copied {
				c := wholeCopy(t, db)
				var changed []row
				db.active.each(func(r row) bool { changed = append(changed, r); return true })
				bolt, write = c.bolt, func() {
					if err := c.mirror(changed, db.opt.steps); err != nil {
						t.Fatal(err)
					}
				}
			}
			bytes, transactions := written(t, bolt, write)
			if bytes < 4*most || bytes/transactions > 2*most {
				t.Errorf("%d KB of pages in %d transactions", bytes>>10, transactions)
			}
			if err := bolt.View(func(tx *bbolt.Tx) error {
				if rows := tx.Bucket(bucketRows).Stats().KeyN; rows != tc.rows {
					t.Errorf("%d rows, want %d", rows, tc.rows)
				}
				return nil
			}); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// wholeCopy is that of a compaction which has come to the end.
func wholeCopy(t *testing.T, db *DB) *rowCopy {
	c, err := newCopy(filepath.Join(memDir(t), compactingName), db.base)
	for err == nil && !c.done {
		_, err = c.step(db.base, copySteps())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.discard() })
	return c
}

// written tells how many bytes of pages fn has a file write, and in how many transactions.
func written(t *testing.T, bolt *bbolt.DB, fn func()) (bytes, transactions int64) {
	sofar := func() (bytes, transactions int64) {
		if err := bolt.View(func(tx *bbolt.Tx) error { transactions = int64(tx.ID()); return nil }); err != nil {
			t.Fatal(err)
		}
		stats := bolt.Stats().TxStats
		return stats.GetPageAlloc(), transactions
	}
	bytesBefore, before := sofar()
	fn()
	bytes, transactions = sofar()
	return bytes - bytesBefore, transactions - before
}

func TestExpectedRowsOfAColdTableAreNotTouched(t *testing.T) {
	c := newColdTable(t, evenRows(1000, 100))
	c.forget()
	c.batch(func(b *Batch) { b.Expect([][]byte{[]byte(c.keys[0]), []byte(c.keys[300]), []byte(c.keys[600])}) })
}

func TestATableThatIsInMemoryIsLeftAlone(t *testing.T) {
	c := newColdTable(t, evenRows(1000, 100))
	c.walk(t, func(s *Snapshot) {
		for range warmAfter {
			s.Get([]byte(numbered(1)))
		}
		if s.Cold() {
			t.Error("it is cold, although nothing lacks")
		}
	})
}

// The same with the kernel, which is made to forget the file.
func TestRowsThatTheSystemHasForgottenComeBack(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := &coldTable{DB: openDB(t, dir, Options{GarbageBudget: 1})}
	c.write(1, evenRows(100, 20_000))
	c.checkpoint(t)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	c.DB = openDB(t, dir, Options{GarbageBudget: 1})
	defer c.Close()
	if err := unix.Fadvise(int(c.file.raw.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		t.Fatal(err)
	}
	if mapped := c.base.rows.tree.mapped; (linuxPager{}).has(mapped, span{0, int64(len(mapped) / 2)}) {
		t.Skip("the temporary folder is in memory")
	}
	var key []byte
	for i := 0; key == nil; i++ { // pages near those that are mapped may stay
		c.hurried(t, func(h Hurried) {
			if _, ok, done := h.GetSoon([]byte(numbered(i))); !done {
				key = []byte(numbered(i))
			} else if !ok {
				t.Fatal("nobody has noticed that rows are on the disk")
			}
		})
	}
	c.walk(t, func(s *Snapshot) { s.Get(key) })
	c.hurried(t, func(h Hurried) {
		if value, _, done := h.GetSoon(key); !done || !bytes.Equal(value, bytes.Repeat([]byte("v"), 20_000)) {
			t.Errorf("done %v with %d bytes", done, len(value))
		}
	})
}

func TestWhoWaitsForTheDiskLeavesHisTurn(t *testing.T) {
	c := newColdTable(t, evenRows(1000, 100))
	c.forget()
	c.walk(t, func(s *Snapshot) {
		s.Work(longRead)
		held := len(c.turns.taken)
		s.Load([][]byte{[]byte(numbered(500))})
		if left := len(c.turns.taken); held != 1 || left != 0 {
			t.Errorf("turns taken: %d before the disk was waited for, %d after", held, left)
		}
	})
}
