package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/parlorchat/parlor/testdata/long"
)

// busy is a table on which everything is done at the same time, with what it held at
// each index.
type busy struct {
	*crashes
	db *DB

	index   uint64
	rows    map[string]string
	objects []string // that are alive
	made    int      // objects ever

	mu      sync.Mutex
	want    map[uint64]map[string]string
	sent    []byte // a snapshot of the table, and its index
	sentAt  uint64
	durable uint64 // index that a restart must find, or a later one
	points  int    // that are passed before the next crash
}

// point leaves what a crash would, now and then.
func (b *busy) point(name string) {
	if name == "install-checked" {
		return // others write at this point: a copy would be of several instants
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.points--; b.points == 0 {
		b.expect = b.durable
		b.hit(name)
	}
}

// crashSoon has the process end at one of the next points.
func (b *busy) crashSoon() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.points = 1 + rand.IntN(15)
}

func (b *busy) noteDurable(index uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.durable = max(b.durable, index)
}

// compare leaves out what may be removed at any time.
func (b *busy) compare(what string, r Reader, index uint64) {
	b.mu.Lock()
	want := b.want[index]
	b.mu.Unlock()
	got := contents(r)
	maps.DeleteFunc(got, func(k, _ string) bool {
		return k[0] == garbagePrefix || k[0] == 'h' && want["object"+k[1:1+objectIDLen]] == ""
	})
	if !maps.Equal(got, want) {
		b.t.Errorf("%s: %d rows at index %d, want %d", what, len(got), index, len(want))
	}
}

// compareAll compares the present state of a table, and gives its index.
func (b *busy) compareAll(what string, db *DB) (index uint64) {
	err := db.View(func(r Reader, s State) error {
		index = s.Index
		b.compare(what, r, index)
		return nil
	})
	if err != nil {
		b.t.Errorf("%s: %v", what, err)
	}
	return index
}

// entry changes some rows, makes objects in runs, and leaves some to the garbage.
func (b *busy) entry() {
	batch := b.db.Begin()
	b.index++
	set := func(k, v string) { batch.Set([]byte(k), []byte(v)); b.rows[k] = v }
	remove := func(k string) { batch.Delete([]byte(k)); delete(b.rows, k) }
	for range rand.IntN(20) {
		key := fmt.Sprint("k", rand.IntN(300))
		switch n := rand.IntN(10); {
		case n < 5:
			set(key, fmt.Sprint(rand.IntN(1000)))
		case n < 8:
			remove(key)
		case n == 8:
			b.made++
			id := objectID(b.made)
			b.objects = append(b.objects, id)
			set("object"+id, "alive")
			var run []Row
			for i := range 1 + rand.IntN(30) {
				k := fmt.Sprintf("h%s%02d", id, i)
				run = append(run, Row{[]byte(k), []byte("element")})
				b.rows[k] = "element"
			}
			batch.SetRun(run)
		case len(b.objects) > 3:
			i := rand.IntN(len(b.objects))
			id := b.objects[i]
			b.objects = slices.Delete(b.objects, i, i+1)
			remove("object" + id)
			batch.Set([]byte("g"+id), []byte("h"))
			maps.DeleteFunc(b.rows, func(k, _ string) bool { return strings.HasPrefix(k, "h"+id) })
		}
	}
	b.note()
	batch.Commit(State{Index: b.index, Term: 1})
}

func (b *busy) note() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.want[b.index] = maps.Clone(b.rows)
}

// install puts an earlier state in the place of the present one.
func (b *busy) install() {
	b.mu.Lock()
	data, rows := b.sent, b.want[b.sentAt]
	b.mu.Unlock()
	if data == nil {
		return
	}
	b.index += 10
	b.rows, b.objects = maps.Clone(rows), nil
	for k := range rows {
		if id, ok := strings.CutPrefix(k, "object"); ok {
			b.objects = append(b.objects, id)
		}
	}
	slices.Sort(b.objects)
	b.note()
	install(b.t, b.db, data, &Meta{Index: b.index, Term: 1})
	b.noteDurable(b.index)
}

// read looks at one instant twice, while files are replaced.
func (b *busy) read() error {
	s, err := b.db.Snapshot()
	if err != nil {
		return err
	}
	defer s.Close()
	for range 2 {
		b.compare("a long reader", s, s.State().Index)
		time.Sleep(time.Duration(rand.IntN(3)) * time.Millisecond)
	}
	return s.Err()
}

// send gives another table what the data file holds.
func (b *busy) send(to *DB) error {
	s, err := b.db.OpenProofreadStream(asWalked)
	if errors.Is(err, ErrNoRoom) || errors.Is(err, ErrUnsettled) {
		return nil // the list of free pages cannot be written now
	}
	if err != nil {
		return err
	}
	defer s.Close()
	data, err := io.ReadAll(s)
	if errors.Is(err, ErrNoRoom) {
		return nil // the file outgrew the stream, and the disk was full while its rest was put aside
	}
	if err != nil {
		return err
	}
	in, err := receive(to, data, nil)
	if err == nil {
		err = to.Install(in)
	}
	if err != nil {
		return err
	}
	at := b.compareAll("a table that was sent", to)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sent, b.sentAt = data, at
	return nil
}

// Checkpoints, compactions, the removal of garbage and of free pages, snapshots that come and go and long
// readers get in each other's way as they will; everybody sees the table of one index,
// and so does the next start, whenever the process ends.
func TestEverythingAtTheSameTime(t *testing.T) {
	t.Parallel()
	b := &busy{
		crashes: &crashes{t: t, dir: memDir(t), armed: true},
		rows:    map[string]string{}, want: map[uint64]map[string]string{0: {}},
	}
	opt := Options{
		ClusterID: "g", MapSize: 1 << 30, CompactBytes: -1, LookedUp: "hk", InOrder: "h", OverlayBudget: 1 << 20,
		steps: steps{pages: 1 << rand.IntN(4), rows: 1 + rand.IntN(40), bytes: 1 << 20, leaves: 4096 << rand.IntN(6)}, leastRun: 4, draftShare: 1,
		light: true, Logger: slog.New(slog.DiscardHandler), Fatal: func(err error) { t.Errorf("fatal: %v", err) },
	}
	beside := opt
	beside.Crash = b.point
	beside.Disk = func() Disk { return Disk{Total: 1, Free: rand.Int64N(2) << 30} } // there is room, or there is none
	beside.Memory = rand.Int64N(2) << 12                                            // garbage has to wait at times, or never
	b.db = openDB(t, b.dir, beside)
	b.db.hasty.Add(1) // no breaks

	stop := make(chan struct{})
	var wg sync.WaitGroup
	again(t, &wg, stop, b.read)
	again(t, &wg, stop, func() error {
		_, _ = b.db.Compact(context.Background()) // what is installed ends it
		if rand.IntN(2) == 0 {
			failToCompact(b.db)
		}
		return nil
	})
	given := int64(0)
	again(t, &wg, stop, func() error {
		bytes, err := b.db.GiveBack(noLimit)
		given += bytes
		return err
	})
	to := memDB(t)
	again(t, &wg, stop, func() error { return b.send(to) })
	frozen, written := make(chan *Checkpoint), make(chan struct{}, 1)
	wg.Go(func() {
		for c := range frozen {
			b.crashSoon()
			err := c.Write(Meta{Index: c.State().Index, Term: 1})
			if err == nil {
				b.noteDurable(c.State().Index)
			} else if !errors.Is(err, ErrStale) {
				t.Errorf("writing a checkpoint: %v", err)
			}
			c.Release()
			written <- struct{}{}
		}
	})
	for range long.Rounds(50) {
		c, err := b.db.Freeze()
		if err != nil {
			t.Fatal(err)
		}
		if rand.IntN(8) == 0 { // raft gives it up
			b.entry()
			c.Release()
			continue
		}
		frozen <- c
		for range rand.IntN(30) {
			b.entry()
		}
		if rand.IntN(8) == 0 {
			b.install()
		}
		<-written
	}
	close(frozen)
	close(stop)
	wg.Wait()
	if err := b.db.Close(); err != nil {
		t.Fatal(err)
	}

	for _, c := range b.found {
		db, err := Open(c.dir, opt)
		if err != nil {
			t.Errorf("after %q: %v", c.point, err)
			continue
		}
		if at := b.compareAll("after "+c.point, db); at < c.expect {
			t.Errorf("after %q: the table is at %d, and %d was on disk", c.point, at, c.expect)
		}
		if err := db.waitSettled(); err != nil {
			t.Error(err)
		}
		b.compareAll("settled after "+c.point, db)
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}
	t.Logf("%d entries, %d crashes, %d compactions, %d bytes in holes", b.index, len(b.found), b.db.Stats().Compactions, given)
}
