package resp

import (
	"strings"
	"testing"
	"time"
)

// While the store takes nothing, most of the pipelines of a crowd stay bytes.
func TestOnlySomeHaveLongBatches(t *testing.T) {
	t.Parallel()
	const clients, long, commands = 5, 2, 100 // all of a pipeline fits the least read buffer
	store := newFakeStore()
	srv := startServer(t, Config{ClientMemory: long * longBatchShare, RequestTimeout: time.Minute}, store)
	var crowd []*testClient
	for range clients {
		crowd = append(crowd, dial(t, srv.Addr()))
	}
	for range 2 { // others may have them afterwards
		srv.Stats().Commands.Store(0)
		store.leaderless.Store(true)
		for _, c := range crowd {
			c.write(strings.Repeat(frame("INCR", "n"), commands))
		}
		waitFor(t, "two long batches and three short ones", func() bool {
			return srv.Stats().Commands.Load() == long*commands+(clients-long)*shortBatch
		})
		store.leaderless.Store(false)
		for _, c := range crowd {
			for range commands {
				if got := c.read(); got[0] != ':' {
					t.Fatal("answered", got)
				}
			}
		}
		waitFor(t, "the long batches to end", func() bool { return srv.batches.open.Load() == 0 })
	}
	crowd[0].want(`"1000"`, "GET", "n")
}
