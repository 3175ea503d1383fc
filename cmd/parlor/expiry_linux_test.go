package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestExpiryFigures tells how others fare while a node removes keys that expire together. Its table is
// on the disk only, and too large to be read at the start. PARLOR_EXPIRY is how many seconds filling may take.
func TestExpiryFigures(t *testing.T) {
	seconds, err := strconv.Atoi(os.Getenv("PARLOR_EXPIRY"))
	if err != nil {
		t.Skip("writes gigabytes and takes minutes: make expiry")
	}
	t.Setenv("GOMEMLIMIT", "768MiB") // what a node sets for itself where it has 1 GB
	for _, c := range []struct{ keys, bytes, pipeline, small int }{{400_000, 2000, 500, 0}, {1000, 3_000_000, 1, 0}, {1000, 3_000_000, 1, 20_000}} {
		t.Run(fmt.Sprintf("%d values of %d bytes behind %d small ones", c.keys, c.bytes, c.small), func(t *testing.T) {
			g := startGroup(t, 1, nil)
			m, due, value := g.members[0], time.Now().Add(time.Duration(seconds)*time.Second), strings.Repeat("v", c.bytes)
			filler := dialRaw(t, m.resp)
			defer filler.close()
			fill := func(prefix string, keys int, value string, pipeline int, due time.Time) {
				for i := 1; i <= keys; i++ {
					if filler.send("SET", fmt.Sprintf("%s%09d", prefix, i), value, "PXAT", fmt.Sprint(due.UnixMilli()+rand.Int64N(150))); i%pipeline == 0 {
						filler.flush(t, pipeline)
					}
				}
			}
			fill("a", c.small, "v", 500, due)
			fill("k", c.keys, value, c.pipeline, due.Add(150*time.Millisecond))
			g.stop(time.Minute)
			m.forgetTable(t)
			if err := g.startMember(m); err != nil {
				t.Fatal(err)
			}
			if g.settle(t); time.Now().After(due) {
				t.Fatal("filling has taken too long: give it more SECONDS")
			}
			time.Sleep(time.Until(due)) // the time itself is what the keys wait for
			awaitExpiry(t, m, c.small+c.keys)
		})
	}
}

// awaitExpiry writes a little until a node has removed so many keys.
func awaitExpiry(t *testing.T, m *member, keys int) {
	ctx, stop := context.WithCancel(t.Context())
	var beside sync.WaitGroup
	defer beside.Wait()
	defer stop()
	beside.Go(func() { writeBeside(ctx, t, dialRaw(t, m.resp)) })
	sre := dialRaw(t, m.resp)
	defer sre.close()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if sre.send("INFO", "stats"); bytes.Contains(sre.flush(t, 1)[0], fmt.Appendf(nil, "expired_keys:%d\r", keys)) {
			t.Logf("all are gone after %.1f s", time.Since(began).Seconds())
			return
		}
	}
}
