package main

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// flood is clients who set keys of fillKeys at random, as fast as they are answered.
type flood struct {
	keys, clients, pipeline int
	bytes                   int // of a value; 0: as fillKeys has them
}

// run writes until ctx ends, and says how many writes were done and how many not.
func (f flood) run(ctx context.Context, t *testing.T, m *member) (done, failed int64) {
	var clients sync.WaitGroup
	var sent, errs atomic.Int64
	for range f.clients {
		clients.Go(func() {
			c, choice := dialRaw(t, m.resp), keyChoice{keys: f.keys, some: f.keys}
			defer c.close()
			for ctx.Err() == nil {
				value := strings.Repeat(strconv.Itoa(rand.IntN(10)), cmp.Or(f.bytes, len(largeText)))
				for range f.pipeline {
					c.send("SET", choice.pick(false), value)
				}
				for _, r := range c.flush(t, f.pipeline) {
					if sent.Add(1); r[0] == '-' {
						errs.Add(1)
					}
				}
			}
		})
	}
	clients.Wait()
	return sent.Load() - errs.Load(), errs.Load()
}

// beside floods a node for some checkpoints, while one more client writes a little at each node. At that one an
// application does as well, whose values are bulk, and a visitor.
func (f flood) beside(t *testing.T, g *localGroup, flooded *member) {
	began := time.Now()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var others sync.WaitGroup
	leader := g.leader(t)
	for _, m := range g.members {
		where := map[bool]string{true: "at the leader", false: "at a follower"}[m == leader]
		if m == flooded {
			where += ", with the flood"
		}
		others.Go(func() { t.Run(where, func(t *testing.T) { writeBeside(ctx, t, dialRaw(t, m.resp)) }) })
	}
	others.Go(func() {
		t.Run("10 KB", func(t *testing.T) {
			sendBeside(ctx, t, dialRaw(t, flooded.resp), "SET", "cart", strings.Repeat("v", 10_000))
		})
	})
	others.Go(func() { t.Run("a visitor", func(t *testing.T) { browseBeside(ctx, t, flooded) }) })
	done, failed := f.run(ctx, t, flooded)
	others.Wait()
	t.Logf("the flood: %.0f writes a second, %d failed", float64(done)/time.Since(began).Seconds(), failed)
}

// killIn kills all nodes at a bad moment, and starts them again: a checkpoint that writers have pressed has just ended at
// the leader, and all that they wrote meanwhile is in the log only.
func (f flood) killIn(t *testing.T, g *localGroup) {
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	leader := g.leader(t)
	clients.Go(func() { f.run(ctx, t, leader) })
	for range 2 {
		for ended := grown(t, leader, checkpointsMetric); !ended(); {
			time.Sleep(50 * time.Millisecond)
		}
	}
	waiting := gauges(ctx, leader)["parlor_overlay_bytes"]
	stop()
	for _, m := range g.members {
		if err := m.kill(); err != nil {
			t.Fatal(err)
		}
	}
	begun := time.Now()
	g.mustStart(t, g.members...)
	t.Logf("ready %.1f s after the start, behind a kill in a flood with %.0f MB in memory", time.Since(begun).Seconds(), waiting/(1<<20))
}

// writeBeside tells how a load is for somebody else, who writes a little until ctx ends, and then closes c.
func writeBeside(ctx context.Context, t *testing.T, c *rawClient) {
	sendBeside(ctx, t, c, "INCR", "beside")
}

func sendBeside(ctx context.Context, t *testing.T, c *rawClient, command ...string) {
	defer c.close()
	timeBeside(ctx, t, func() bool {
		c.send(command...)
		return c.flush(t, 1)[0][0] != '-'
	})
}

// browseBeside is writeBeside for a visitor of demoSite, who goes from page to page.
func browseBeside(ctx context.Context, t *testing.T, m *member) {
	visitor := newPerson(t, "a visitor", nil)
	var visit struct{ Token string }
	timeBeside(ctx, t, func() bool {
		visitor.token = visit.Token
		page := map[string]string{"site": "demo", "url": "http://" + m.http + "/demo/" + strconv.Itoa(rand.Int())}
		return visitor.once(t.Context(), m.http, "POST", "/v1/visitor/page", page, &visit) == nil
	})
	if visit.Token == "" {
		t.Error("the visitor was never let in: the times are those of refusals")
	}
}

func timeBeside(ctx context.Context, t *testing.T, write func() (done bool)) {
	var took []time.Duration
	failed := 0
	for pace := time.Tick(20 * time.Millisecond); len(took) == 0 || ctx.Err() == nil; <-pace {
		began := time.Now()
		if !write() {
			failed++
		}
		took = append(took, time.Since(began).Round(time.Millisecond))
	}
	slices.Sort(took)
	t.Logf("%d writes beside it, %d failed; median %v, longest %v", len(took), failed, took[len(took)/2], took[len(took)-1])
}
