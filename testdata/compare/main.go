// Compare measures replicated writes: three nodes of Parlor, three of etcd, one
// Redis that fsyncs every write, and one with two replicas that nobody waits for,
// one after another on this machine, with the same number of clients and the same
// values, and prints ratios.
//
//	go build -o parlor ./cmd/parlor
//	go -C testdata/compare run . -parlor ../../parlor
//	go -C testdata/compare run . -parlor ../../parlor -single
//
// With -single it compares one durable node with one Redis, with -single -large
// in writing large values, with -single -elements in reading from larger keys, with
// -single -bulk in loading a million keys, with -single -fanout in giving messages to
// subscribers, with -single -turns in pipelines that read what they have written, and
// in queues, with -single -caches beside clients who cache keys or listen to their events.
// With -group as well, the node follows in a group of three: that shows what asks the others more often than it must.
// With -lasting it compares the two under loads that could go on for ever, with -apart
// under those of -single, in long runs in which neither works in the other's time.
//
// It needs Linux or macOS, etcd (or -etcd) and redis-server in PATH, listens on loopback, and keeps its
// data in a temporary folder. With -uhaha (the program of its examples/kvdb) and -rqlite
// (rqlited) it measures these as well. It is a module of its own so that the product
// does not depend on etcd's client.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// value is what is written: 100 bytes, as a chat message may be.
var value = strings.Repeat("v", 100)

// system is something that stores a value durably.
type system interface {
	// start brings it up in dir and returns when it accepts writes.
	start(dir string) error
	// client gives a function that stores one value under a key.
	client(i int) (set func(key string) error, err error)
	stop()
}

// figure is the outcome of one round.
type figure struct {
	perSecond     float64
	p50, p99, max float64 // ms
	cost          cost
}

func main() {
	binary := flag.String("parlor", "../../parlor", "the program to measure")
	etcd := flag.String("etcd", "etcd", "the etcd to compare with")
	uhaha := flag.String("uhaha", "", "a kvdb of uhaha to compare with as well")
	rqlite := flag.String("rqlite", "", "an rqlited to compare with as well")
	clients := flag.Int("clients", 200, "connections, each with one write under way")
	seconds := flag.Int("seconds", 8, "of a round")
	rounds := flag.Int("rounds", 3, "of each system; the median counts")
	single := flag.Bool("single", false, "one node beside one Redis instead, with redis-benchmark as the client")
	requests := flag.Int("requests", 100_000, "with -single: of a round, four times as many in pipelines")
	large := flag.Bool("large", false, "with -single: values of 10 KB and of 1 MB")
	elements := flag.Bool("elements", false, "with -single: reads of some elements of larger keys")
	bulk := flag.Bool("bulk", false, "with -single: a million keys that are mostly new")
	fanout := flag.Bool("fanout", false, "with -single: messages to subscribers, rounds of -seconds")
	turns := flag.Bool("turns", false, "with -single: pipelines that turn from writing to reading, and workers of a queue, rounds of -seconds")
	caches := flag.Bool("caches", false, "with -single: beside clients who cache keys or listen to their events, rounds of -seconds")
	group := flag.Bool("group", false, "with -single: the node is a follower in a group of three")
	lasting := flag.Bool("lasting", false, "one node beside one Redis instead, under loads that take away what they write, for -seconds each")
	apart := flag.Bool("apart", false, "one node beside one Redis instead, each stopped while the other one is measured, in rounds of -seconds for each")
	secure := flag.Bool("tls", false, "one node beside one Redis instead, both over TLS, in rounds of -requests")
	only := regexp.MustCompile("")
	flag.TextVar(only, "only", only, "measure rows alone whose names match this regular expression")
	flag.Parse()
	if *lasting {
		end(compareLasting(*binary, only, time.Duration(*seconds)*time.Second))
	}
	if *apart {
		end(compareApart(*binary, only, *rounds, time.Duration(*seconds)*time.Second))
	}
	if *secure {
		end(compareOverTLS(*binary, only, *rounds, *requests))
	}
	if *single {
		compare := func() error { return compareSingle(smallLoads(), only, *rounds, *requests) }
		switch {
		case *large:
			compare = func() error { return compareSingle(largeLoads(), only, *rounds, *requests) }
		case *elements:
			compare = func() error { return compareSingle(elementLoads(), only, *rounds, *requests) }
		case *bulk:
			compare = func() error { return compareSingle(bulkLoads(), only, *rounds, *requests) }
		case *fanout:
			compare = func() error { return compareFanouts(*rounds, time.Duration(*seconds)*time.Second) }
		case *caches:
			compare = func() error { return compareFollowed(only, *rounds, time.Duration(*seconds)*time.Second) }
		case *turns:
			compare = func() error { return compareTurns(only, *rounds, time.Duration(*seconds)*time.Second) }
		}
		end(besideRedis(*binary, *group, func(pair) error { return compare() }))
	}
	end(run(programs{parlor: *binary, etcd: *etcd, uhaha: *uhaha, rqlite: *rqlite}, only, *clients, *seconds, *rounds))
}

// end ends the program, with an error if there is one.
func end(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// programs are paths; those of uhaha and rqlite may be empty.
type programs struct{ parlor, etcd, uhaha, rqlite string }

func run(p programs, only *regexp.Regexp, clients, seconds, rounds int) error {
	for _, path := range []*string{&p.parlor, &p.uhaha, &p.rqlite} {
		if *path == "" {
			continue
		}
		var err error
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	rows := []row{
		{name: "parlor, 3 nodes, clients at the leader", make: func() system { return &parlorGroup{binary: p.parlor, atLeader: true} }},
		{name: "etcd, 3 nodes, clients at the leader", make: func() system { return &etcdGroup{binary: p.etcd, atLeader: true} }, beside: 0},
		{name: "parlor, 3 nodes, clients at all", make: func() system { return &parlorGroup{binary: p.parlor} }, beside: 2},
		{name: "etcd, 3 nodes, clients at all", make: func() system { return &etcdGroup{binary: p.etcd} }, beside: 2},
		{name: "redis, 1 node, appendfsync always", make: func() system { return &redisServer{} }, beside: 0},
		{name: "redis, 3 nodes, nobody waits for replicas", make: func() system { return &redisServer{replicas: 2} }, beside: 0},
	}
	if p.uhaha != "" {
		rows = append(rows, row{name: "uhaha, 3 nodes, clients at the leader", make: func() system { return &uhahaGroup{binary: p.uhaha} }})
	}
	if p.rqlite != "" {
		rows = append(rows, row{name: "rqlite, 3 nodes, clients at the leader", make: func() system { return &rqliteGroup{binary: p.rqlite} }})
	}
	for round := range rounds {
		for i := range rows {
			if round%2 == 1 { // so that a machine that gets slower favours nobody
				i = len(rows) - 1 - i
			}
			r := &rows[i]
			if !only.MatchString(r.name) {
				continue
			}
			f, err := measure(r.make(), clients, time.Duration(seconds)*time.Second)
			if err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
			fmt.Fprintf(os.Stderr, "round %d  %-42s %8.0f a second\n", round+1, r.name, f.perSecond)
			r.figures = append(r.figures, f)
		}
	}
	fmt.Printf("%d CPUs, %d clients, values of %d bytes, %d rounds of %d s, medians\n\n", runtime.NumCPU(), clients, len(value), rounds, seconds)
	fmt.Printf("| system | SET/s | p50 | p99 | parlor is | with 95 %% | µs a write: the busiest server | the others | the clients |\n|---|---:|---:|---:|---:|---:|---:|---:|---:|\n")
	for i, r := range rows {
		if len(r.figures) == 0 {
			continue
		}
		m, ratio := median(r.figures), "|"
		if ours := rows[r.beside].figures; len(ours) > 0 && r.beside != i {
			ratio = verdict(ours, r.figures)
		}
		fmt.Printf("| %s | %.0f | %.1f ms | %.1f ms | %s | %s |\n", r.name, m.perSecond, m.p50, m.p99, ratio, m.cost)
	}
	return nil
}

// row is one system in one way of use.
type row struct {
	name    string
	make    func() system
	beside  int // the row of ours that it is compared with
	figures []figure
}

func median(f []figure) figure {
	sorted := append([]figure(nil), f...)
	sort.Slice(sorted, func(i, j int) bool { return sorted[i].perSecond < sorted[j].perSecond })
	return sorted[len(sorted)/2]
}

// measure starts a system, warms it up, and writes as fast as the clients can.
func measure(s system, clients int, duration time.Duration) (figure, error) {
	dir, err := os.MkdirTemp("", "parlor-compare-")
	if err != nil {
		return figure{}, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	defer s.stop()
	if err := s.start(dir); err != nil {
		return figure{}, err
	}
	sets := make([]func(string) error, clients)
	for i := range sets {
		if sets[i], err = s.client(i); err != nil {
			return figure{}, err
		}
	}
	if _, err := write(sets, time.Second); err != nil {
		return figure{}, fmt.Errorf("warming up: %w", err)
	}
	return write(sets, duration)
}

func write(sets []func(string) error, duration time.Duration) (figure, error) {
	var wg sync.WaitGroup
	var failed atomic.Pointer[error]
	latencies := make([][]time.Duration, len(sets))
	before, begin := usageNow(), time.Now()
	for i, set := range sets {
		wg.Add(1)
		go func() {
			defer wg.Done()
			for n := 0; time.Since(begin) < duration; n++ {
				at := time.Now()
				if err := set(fmt.Sprintf("key:%d:%d", i, n%1000)); err != nil {
					failed.Store(&err)
					return
				}
				latencies[i] = append(latencies[i], time.Since(at))
			}
		}()
	}
	wg.Wait()
	elapsed, after := time.Since(begin), usageNow()
	if err := failed.Load(); err != nil {
		return figure{}, *err
	}
	var all []time.Duration
	for _, l := range latencies {
		all = append(all, l...)
	}
	if len(all) == 0 {
		return figure{}, errors.New("nothing was written")
	}
	sort.Slice(all, func(i, j int) bool { return all[i] < all[j] })
	ms := func(rank int) float64 { return all[rank].Seconds() * 1000 }
	return figure{
		perSecond: float64(len(all)) / elapsed.Seconds(),
		p50:       ms(len(all) / 2), p99: ms(len(all) * 99 / 100), max: ms(len(all) - 1),
		cost: after.since(before, len(all)),
	}, nil
}
