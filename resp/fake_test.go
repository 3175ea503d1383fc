package resp

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/keyspace/keyspacetest"
	"github.com/parlorchat/parlor/storage/redis"
)

// fakeStore is a group of one in memory: requests are applied as they come.
type fakeStore struct {
	table *command.Table

	mu       sync.RWMutex
	rows     keyspacetest.Rows
	hash     storage.Hash
	index    uint64
	requests uint64
	watchers map[int]func([]string)
	ears     []func([][]byte)
	missed   func() // to be called when something of another node was lost
	follows  map[int]func(uint64, []command.Effect)
	followed int
	effects  []command.Effect // of the entry being applied
	others   []*fakeStore     // who hears what is broadcast here

	// What the tests set and look at.
	proposals   [][]command.Request
	readIndexes int
	walks       int
	proposeErr  error
	readErr     error
	leaderless  atomic.Bool
	stale       atomic.Bool
	follower    bool                          // it must ask a leader whether it is current
	asked       atomic.Int64                  // how often it has
	refuse      func(args command.Args) error // of a request whose first command it is
	work        func(args command.Args) int64 // that a command is said to have been
	disk        func(first command.Args)      // what is submitted waits for it; its first command
	last        chan struct{}                 // closed when what was submitted last is carried out
}

func newFakeStore(extra ...command.Spec) *fakeStore {
	return &fakeStore{
		table:    command.NewTable(redis.Commands(), extra),
		watchers: map[int]func([]string){},
		follows:  map[int]func(uint64, []command.Effect){},
	}
}

func (f *fakeStore) Table() *command.Table { return f.table }

func (f *fakeStore) Propose(ctx context.Context, reqs []command.Request) []command.Result {
	if !f.awaitLeader(ctx) {
		results := make([]command.Result, len(reqs))
		for i := range results {
			results[i].Err = command.ErrNoLeader
		}
		return results
	}
	results := f.propose(reqs)
	f.mu.Lock()
	defer f.mu.Unlock()
	index, effects := f.index, f.effects
	f.effects = nil
	for _, fn := range f.follows {
		f.mu.Unlock()
		fn(index, effects)
		f.mu.Lock()
	}
	return results
}

func (f *fakeStore) Submit(reqs []command.Request, limit time.Duration, done func([]command.Result), after func()) (giveUp func()) {
	f.mu.Lock()
	before, carriedOut := f.last, make(chan struct{})
	f.last = carriedOut
	f.mu.Unlock()
	return startBy(func(ctx context.Context, reqs []command.Request) []command.Result {
		defer close(carriedOut)
		if f.disk != nil {
			f.disk(reqs[0].Commands[0])
		}
		if before != nil {
			<-before
		}
		return f.Propose(ctx, reqs)
	}, reqs, limit, done, after)
}

func startBy(propose func(context.Context, []command.Request) []command.Result, reqs []command.Request, limit time.Duration, done func([]command.Result), after func()) (giveUp func()) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	go func() {
		defer cancel()
		done(propose(ctx, reqs))
		after()
	}()
	return cancel
}

func (f *fakeStore) CatchUp(limit time.Duration, done func(error), after func()) (giveUp func()) {
	f.asked.Add(1)
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	go func() {
		defer cancel()
		done(f.ReadIndex(ctx))
		after()
	}()
	return cancel
}

func (f *fakeStore) RefusesWrites() bool { return false }

func (f *fakeStore) Stale() bool { return f.stale.Load() }

func (f *fakeStore) Leader() string {
	if f.leaderless.Load() {
		return ""
	}
	return "fake"
}

func (f *fakeStore) Current() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.readIndexes++ // a read has asked
	return f.readErr == nil && !f.leaderless.Load() && !f.follower
}

func (f *fakeStore) propose(reqs []command.Request) []command.Result {
	f.mu.Lock()
	defer f.mu.Unlock()
	kept := slices.Clone(reqs)
	for i := range kept {
		kept[i].Commands = slices.Clone(kept[i].Commands)
	}
	f.proposals = append(f.proposals, kept)
	results := make([]command.Result, len(reqs))
	if f.proposeErr != nil {
		for i := range results {
			results[i].Err = f.proposeErr
		}
		return results
	}
	f.index++
	tx := keyspace.NewWriter(&f.rows, time.Now().UnixMilli(), f.index, &f.hash)
	tx.Record()
	if f.effects == nil {
		f.effects = []command.Effect{}
	}
	op := 0
	for i, req := range reqs {
		results[i].Index = f.index
		f.requests++
		results[i].Request = f.requests
		if f.refuse != nil {
			if results[i].Err = f.refuse(req.Commands[0]); results[i].Err != nil {
				continue
			}
		}
		if !watchesHold(tx, req.Watches) {
			continue
		}
		results[i].Replies = []command.Reply{}
		before := f.hash
		db, selects := req.DB, req.Selects
		for k, args := range req.Commands {
			for len(selects) > 0 && selects[0].Before == k {
				db, selects = selects[0].DB, selects[1:]
			}
			spec := f.table.Find(args[0])
			if f.work != nil && spec.Is(command.Module) {
				results[i].FreeWork += f.work(args)
			} else if f.work != nil {
				results[i].Work += f.work(args)
			}
			tx.Select(spec.Database(db))
			results[i].Replies = append(results[i].Replies, f.apply(tx, op, args))
			op++
		}
		results[i].Changed = f.hash != before
	}
	touched := tx.Touched()
	if touched == nil {
		touched = []string{}
	}
	for _, fn := range f.watchers {
		fn(touched)
	}
	return results
}

func watchesHold(tx *keyspace.Tx, watches []command.Watch) bool {
	for _, w := range watches {
		tx.Select(w.DB)
		if tx.Revision(w.Key) != w.Revision {
			return false
		}
	}
	return true
}

func (f *fakeStore) apply(tx *keyspace.Tx, op int, args command.Args) command.Reply {
	f.rows.Mark()
	before := f.hash
	spec := f.table.Find(args[0])
	call := command.Call{Tx: tx, Now: tx.Now(), Index: f.index, Op: op, Rand: rand.New(rand.NewPCG(f.index, uint64(op)))}
	reply, err := spec.Run(&call, args)
	if err != nil {
		f.rows.Rollback()
		f.hash = before
		tx.Reset()
		tx.Changes()
		return command.Fail(err)
	}
	if changes := tx.Changes(); len(changes) > 0 {
		f.effects = append(f.effects, command.Effect{Args: args, Changes: changes, Request: f.requests})
	}
	return reply
}

func (f *fakeStore) awaitLeader(ctx context.Context) (led bool) {
	for f.leaderless.Load() {
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (f *fakeStore) ReadIndex(ctx context.Context) error {
	if !f.awaitLeader(ctx) {
		return command.ErrUnconfirmed
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.readIndexes++
	return f.readErr
}

func (f *fakeStore) SettleTime(ctx context.Context) error { return f.ReadIndex(ctx) }

func (f *fakeStore) View(fn func(tx *keyspace.Tx) error) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return fn(keyspace.NewReader(&f.rows, time.Now().UnixMilli()))
}

func (f *fakeStore) Walk(fn func(tx *keyspace.Tx) error) error {
	f.mu.Lock()
	f.walks++
	f.mu.Unlock()
	return f.View(fn)
}

func (f *fakeStore) WalkInLine(_ func(chan<- struct{}) error, fn func(tx *keyspace.Tx) error, then func()) error {
	err := f.Walk(fn)
	if err == nil {
		then()
	}
	return err
}

func (f *fakeStore) Watch(fn func([]string)) (cancel func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	id := len(f.watchers)
	f.watchers[id] = fn
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.watchers, id)
	}
}

func (f *fakeStore) Effects(_ time.Duration, fn func(uint64, []command.Effect), after func()) (cancel func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.followed++
	id := f.followed
	f.follows[id] = func(index uint64, effects []command.Effect) {
		fn(index, effects)
		after()
	}
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.follows, id)
	}
}

func (f *fakeStore) Visible() uint64 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.index
}

func (f *fakeStore) Broadcast(_ string, payload []byte) {
	for _, o := range f.others {
		for _, fn := range o.ears {
			fn([][]byte{payload})
		}
	}
}

func (f *fakeStore) OnBroadcast(_ string, fn func([][]byte)) (cancel func()) {
	f.ears = append(f.ears, fn)
	return func() {}
}

func (f *fakeStore) OnMissed(_ string, fn func()) (cancel func()) {
	f.missed = fn
	return func() {}
}

// heldStore lets a test say what comes to a loop at once, and when the disk is done.
type heldStore struct {
	*fakeStore
	entered, leave chan struct{} // of a Submit of LPUSH, which holds its caller
	disk           sync.RWMutex  // locked: nothing is written

	seen   sync.Mutex
	sizes  []int // requests of each Submit since that
	refuse bool  // of several requests
}

func (h *heldStore) Submit(reqs []command.Request, limit time.Duration, done func([]command.Result), after func()) func() {
	holds := string(reqs[0].Commands[0][0]) == "LPUSH"
	if holds {
		h.entered <- struct{}{}
		<-h.leave
	}
	h.seen.Lock()
	defer h.seen.Unlock()
	if h.sizes = append(h.sizes, len(reqs)); holds {
		h.sizes = nil
	}
	if h.refuse && len(reqs) > 1 {
		return nil
	}
	return h.fakeStore.Submit(reqs, limit, done, after)
}

func (h *heldStore) submitted() []int {
	h.seen.Lock()
	defer h.seen.Unlock()
	return slices.Clone(h.sizes)
}

// startServer serves a fake store on a free port until the test ends.
func startServer(t testing.TB, config Config, store Store) *Server {
	t.Helper()
	return startLogged(t, config, store, nil)
}

// startLogged is startServer with a log, which may be nil.
func startLogged(t testing.TB, config Config, store Store, log *slog.Logger) *Server {
	t.Helper()
	if config.Addr == "" {
		config.Addr = "127.0.0.1:0"
	}
	srv, err := New(config, store, log)
	if err != nil {
		t.Fatal(err)
	}
	return serve(t, srv)
}

// serve has a server serve until the test ends, when nothing must be left of its clients.
func serve(t testing.TB, srv *Server) *Server {
	served := make(chan error, 1)
	go func() { served <- srv.Serve() }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := srv.Close(ctx); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
		if n := srv.Stats().Clients.Load(); n != 0 {
			t.Errorf("%d clients are left after Close", n)
		}
		if n := srv.backlog.bytes.Load(); n != 0 {
			t.Errorf("%d bytes are counted as waiting after Close", n)
		}
		wantEmpty(t, srv.gate)
		wantEmpty(t, srv.exit)
	})
	return srv
}

// failReads says what ReadIndex answers from now on.
func (f *fakeStore) failReads(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.readErr = err
}
