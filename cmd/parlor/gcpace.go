package main

import (
	"context"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/parlorchat/parlor/metric/memory"
)

// A node's memory is mostly rows that wait for a checkpoint, and much garbage
// comes with each of them. Looking for it whenever as much has come together
// as is in use, as Go does by itself, is a tenth of the work of a busy node. So
// a node lets more of it come together, as long as that is not much memory, and
// only while it comes fast: a collection every few seconds is not worth sparing.
const (
	gcSlack     = 384 << 20 // bytes of garbage that may come together
	gcMost      = 300       // … and at most so many percent of what is in use
	gcApart     = 2         // … and no more than is made in so many times gcEvery
	gcFade      = 64        // a pace that has ended is forgotten by one part in so many, each gcEvery
	gcModest    = 32 << 20  // bytes in use below which memory is not spent
	gcUsual     = 100       // percent, what Go does by itself
	gcEvery     = time.Second
	gcLive      = "/gc/heap/live:bytes"
	gcAllocated = "/gc/heap/allocs:bytes"
	gcSetting   = "GOGC" // whoever sets it decides himself
)

// gcPercent is how much garbage may come together beside so many bytes in use,
// in percent of them, if pace bytes are allocated each gcEvery.
func gcPercent(live, pace uint64) int {
	if live < gcModest {
		return gcUsual
	}
	return int(min(max(min(gcSlack, gcApart*pace)*100/live, gcUsual), gcMost))
}

// limitGC has garbage collected sooner when the process comes near three quarters of what it
// may hold. The rest is for the table's pages, which count against a container's limit too.
func limitGC() {
	if limit := memory.Limit(); limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(int64(limit / 4 * 3))
	}
}

// clientMemory is how many bytes Redis clients may have of what the process may hold; 0: that is
// unknown. Rows that wait for a checkpoint take as many.
func clientMemory() int64 { return int64(min(memory.Limit()/3, 1<<30)) }

// browserMemory is how many bytes a node is to have for each connection to its HTTP port: what a hostile
// one takes over TLS, with its socket. An ordinary one leaves most of it to the store.
const browserMemory = 128 << 10

// mostBrowsers is for how many of them the process may hold the memory; 0: that is unknown.
func mostBrowsers() int { return int(min(memory.Limit()/browserMemory, math.MaxInt32)) }

// paceGC keeps the pace of the garbage collector in proportion to what is in
// use until ctx ends.
func paceGC(ctx context.Context) {
	if os.Getenv(gcSetting) != "" {
		return
	}
	every := time.NewTicker(gcEvery)
	defer every.Stop()
	sample := []metrics.Sample{{Name: gcLive}, {Name: gcAllocated}}
	if metrics.Read(sample); sample[0].Value.Kind() != metrics.KindUint64 || sample[1].Value.Kind() != metrics.KindUint64 {
		return
	}
	var pace uint64
	for now := gcUsual; ; {
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
		before := sample[1].Value.Uint64()
		metrics.Read(sample)
		pace = max(sample[1].Value.Uint64()-before, pace-pace/gcFade)
		// Each change stops the process for a moment.
		if p := gcPercent(sample[0].Value.Uint64(), pace); p < now*9/10 || p > now*11/10 {
			debug.SetGCPercent(p)
			now = p
		}
	}
}
