package resp

import (
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// partsOf sends a command many times in one pipeline, and says in what parts they have come to the store.
func partsOf(t *testing.T, store *fakeStore, c *testClient, times int, args ...string) (parts []int) {
	t.Helper()
	store.mu.Lock()
	store.proposals = nil
	store.mu.Unlock()
	c.write(strings.Repeat(frame(args...), times))
	for range times {
		if got := c.read(); got[0] == '-' {
			t.Fatal("answered", got)
		}
	}
	store.mu.Lock()
	defer store.mu.Unlock()
	for _, requests := range store.proposals {
		parts = append(parts, len(requests))
	}
	return parts
}

func TestAPipelineOfWritesGoesInPartsByWhatTheyAnswer(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const times, size = 60, 200_000 // all of a pipeline fits the least read buffer
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	worker := dial(t, srv.Addr())
	worker.do("RPUSH", "short", "a", "b")
	worker.do("RPUSH", "long", strings.Repeat("a", size), strings.Repeat("b", size))
	worker.do("SET", "k", strings.Repeat("v", size))
	rotate := func(c *testClient, key string) []int { return partsOf(t, store, c, times, "RPOPLPUSH", key, key) }

	if parts := partsOf(t, store, worker, times, "SET", "n", "v", "EX", "100"); len(parts) != 1 {
		t.Errorf("writes that answer no data go in parts of %v", parts)
	}
	if parts := rotate(worker, "long"); parts[0] != 1 || slices.Max(parts) != longReply/size {
		t.Errorf("the first long ones go in parts of %v", parts)
	}
	if parts := rotate(dial(t, srv.Addr()), "long"); slices.Max(parts) != longReply/size {
		t.Errorf("those of a second worker go in parts of %v", parts)
	}
	if parts := partsOf(t, store, dial(t, srv.Addr()), times, "SET", "k", "w", "NX", "get"); slices.Max(parts) > longReply/size {
		t.Errorf("SET with GET goes in parts of %v", parts)
	}

	other := dial(t, srv.Addr())
	rotate(other, "short")
	if parts := rotate(other, "short"); len(parts) != 1 {
		t.Errorf("short ones still go in parts of %v", parts)
	}
	if parts := rotate(worker, "long"); slices.Max(parts) != longReply/size {
		t.Errorf("beside short ones, long ones go in parts of %v", parts)
	}
	rotate(other, "short")
	if parts := rotate(dial(t, srv.Addr()), "long"); slices.Max(parts) != longReply/firstOfSession {
		t.Errorf("beside short ones, those of a new worker go in parts of %v", parts)
	}
}

// Reads that were tried need no forecast, which would have each transaction go by itself.
func TestTransactionsWithShortReadsGoTogether(t *testing.T) {
	t.Parallel()
	store := newFakeStore()
	c := dial(t, startServer(t, Config{}, store).Addr())
	short := frame("MULTI") + frame("INCR", "n") + frame("GET", "n") + frame("EXEC")
	commands := strings.Repeat(short, 20) // more than the event loop serves
	c.write(commands)
	c.wantLast(`"20"`, commands)
	store.mu.Lock()
	defer store.mu.Unlock()
	if n := len(store.proposals); n > 5 {
		t.Errorf("20 transactions went to the store in %d calls", n)
	}
}

func TestAWriteIsNotCarriedOutBeforeThereIsRoomForItsAnswer(t *testing.T) {
	t.Parallel()
	const limit = 24 << 20
	pop := frame("LPOP", "jobs")
	multi := frame("MULTI") + pop + frame("EXEC")
	drain := frame("MULTI") + frame("LRANGE", "jobs", "0", "-1") + frame("DEL", "jobs") + frame("EXEC")
	for name, commands := range map[string]string{
		"alone": pop, "in a transaction": multi, "in a watched one": frame("WATCH", "jobs") + multi,
		"a long read beside it": drain, "a read beside it that is watched": frame("WATCH", "jobs") + drain,
	} {
		t.Run(name, func(t *testing.T) {
			srv := startServer(t, Config{ClientMemory: limit}, newFakeStore())
			neverLook(srv)
			admin, worker := dial(t, srv.Addr()), dial(t, srv.Addr())
			crowd := srv.exit.try(0, limit/exitShare)
			admin.want(":2", "RPUSH", "jobs", "job", strings.Repeat("x", 300<<10))
			worker.write(commands)
			awaitHeldBack(t, srv, 1)
			admin.want(":2", "LLEN", "jobs")
			srv.exit.leave(crowd)
			for !strings.Contains(worker.read(), `"job"`) { // the replies to the commands before
			}
		})
	}
}

// A job is not taken for a worker to whom it could not be sent, and he waits no longer than he wants to.
func TestAWorkerWaitsAtTheExitAsHeDoesForAJob(t *testing.T) {
	t.Parallel()
	const limit = 24 << 20
	for name, jobs := range map[string]struct {
		add, untouched []string
		take           func(ms string) string
	}{
		"a list": {[]string{"RPUSH", "jobs", "job"}, []string{"LLEN", "jobs"},
			func(ms string) string { return frame("BLPOP", "jobs", ms+"e-3") }},
		"a stream": {[]string{"XADD", "jobs", "*", "do", "job"}, []string{"XGROUP", "CREATECONSUMER", "jobs", "g", "worker"},
			func(ms string) string {
				return frame("XREADGROUP", "GROUP", "g", "worker", "BLOCK", ms, "STREAMS", "jobs", ">")
			}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := startServer(t, Config{ClientMemory: limit}, newFakeStore())
			neverLook(srv)
			admin := dial(t, srv.Addr())
			admin.do(jobs.add...)
			admin.do("XGROUP", "CREATE", "jobs", "g", "0") // of a list there is none
			crowd := srv.exit.try(0, limit/exitShare)
			inLine := func(ms string) *testClient {
				c := dial(t, srv.Addr())
				c.write(jobs.take(ms))
				return c
			}

			if got := inLine("1").read(); strings.Contains(got, "job") || got[0] == '-' {
				t.Errorf("who does not wait gets %s", got)
			}
			gone := inLine("0")
			awaitHeldBack(t, srv, 1)
			gone.conn.Close()
			awaitHeldBack(t, srv, 0)

			patient := inLine("0")
			awaitHeldBack(t, srv, 1)
			admin.want(":1", jobs.untouched...)
			behind := srv.exit.join(0, limit) // he keeps his place before it
			srv.exit.leave(crowd)
			if got := patient.read(); !strings.Contains(got, `"job"`) {
				t.Errorf("who has waited gets %s", got)
			}
			<-behind.in
			srv.exit.leave(behind)
		})
	}
}
