package resp

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/testdata/long"
)

// Workers renew their leases at about the last moment, and a supervisor at each node looks
// whether they have run out. One that he has seen gone was not renewed.
func TestALeaseThatWasSeenGoneIsNotRenewed(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const life, leases = 20 * time.Millisecond, 60
	var all sync.WaitGroup
	for n, member := range startNodes(t, 3) {
		addr := startServer(t, Config{}, member).Addr()
		worker, supervisor := dial(t, addr), dial(t, addr)
		all.Go(func() {
			wait := life // moves to where half of the renewals come too late
			for i := range leases {
				key, renewal := "lease:"+strconv.Itoa(n*leases+i), make(chan string, 1)
				worker.want("+OK", "SET", key, "mine", "PX", strconv.FormatInt(life.Milliseconds(), 10))
				time.AfterFunc(wait, func() { renewal <- worker.do("PERSIST", key) })
				gone := false
				for !gone && len(renewal) == 0 {
					gone = supervisor.do("EXISTS", key) == ":0"
				}
				if <-renewal != ":1" {
					wait -= time.Millisecond
					continue
				}
				if wait += time.Millisecond; gone {
					t.Errorf("%s was gone, and has been renewed", key)
				}
			}
		})
	}
	all.Wait()
}

// unsettledStore has readers who are an hour ahead of the writes, until they have the time settled.
type unsettledStore struct {
	*fakeStore
	underWay []command.Args // are carried out then
	settles  atomic.Int32
}

func (s *unsettledStore) SettleTime(ctx context.Context) error {
	defer s.settles.Add(1)
	return s.Propose(ctx, []command.Request{{Commands: s.underWay}})[0].Err
}

func (s *unsettledStore) View(fn func(*keyspace.Tx) error) error {
	return s.fakeStore.View(func(written *keyspace.Tx) error {
		tx := keyspace.NewReader(&s.rows, written.Now()+time.Hour.Milliseconds())
		if s.settles.Load() == 0 {
			tx.SettledAt(written.Now())
		}
		return fn(tx)
	})
}

func (s *unsettledStore) WalkInLine(_ func(chan<- struct{}) error, fn func(*keyspace.Tx) error, _ func()) error {
	return s.View(fn)
}

// However a client comes upon a key whose renewal is under way, it is there. Nobody else waits for that.
func TestAKeyThatIsBeingRenewed(t *testing.T) {
	t.Parallel()
	large := "HSET k long " + strings.Repeat("v", 3000)
	for name, c := range map[string]struct {
		sends, last string
		settles     int32
	}{
		"read":                    {"SET k v EX 600,GET k", `"v"`, 1},
		"beside one that is gone": {"SET k v EX 600,SET gone v EX 600,MGET k gone", `["v" nil]`, 1},
		"in a transaction":        {"SET k v EX 600,MULTI,GET k,EXEC", `["v"]`, 1},
		"scanned":                 {"SET k v EX 600,SCAN 0", `["0" ["k"]]`, 1},
		"listed":                  {"SET k v EX 600,KEYS *", `["k"]`, 1},
		"a field":                 {"HSET k g v,HSETEX k EX 600 FIELDS 1 f v,HGET k f", `"v"`, 1},
		"a field of a large hash": {large + ",HSETEX k EX 600 FIELDS 1 f v,HLEN k", ":2", 1},
		"a stream's last id":      {"XADD k 1-1 f v,EXPIRE k 600,XREAD BLOCK 1 STREAMS k $", "nil-array", 1},
		"popped":                  {"RPUSH k v,EXPIRE k 600,BLPOP k 1", `["k" "v"]`, 0},
		"written after two vain":  {"SET k v EX 600,DEL none,DEL none,SET k w XX", "+OK", 0},
		"another key":             {"SET k v EX 600,SET other v EX 7200,GET other", `"v"`, 0},
		"after READONLY":          {"SET k v EX 600,READONLY,GET k", "nil", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := &unsettledStore{fakeStore: newFakeStore(), underWay: []command.Args{command.New("PERSIST", "k"), command.New("HPERSIST", "k", "FIELDS", "1", "f")}}
			client, last := dial(t, startServer(t, Config{}, store).Addr()), ""
			for line := range strings.SplitSeq(c.sends, ",") {
				last = client.do(strings.Fields(line)...)
			}
			if settles := store.settles.Load(); last != c.last || settles != c.settles {
				t.Errorf("he is told %s after %d waits, want %s after %d", last, settles, c.last, c.settles)
			}
		})
	}
}
