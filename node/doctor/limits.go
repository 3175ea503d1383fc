package doctor

import (
	"fmt"
	"math"
	"runtime"

	"github.com/parlorchat/parlor/metric/cgroup"
	"github.com/parlorchat/parlor/metric/memory"
)

// Limits are what a process may use. Those of a service are seldom those of the shell that asks about it.
type Limits struct {
	OpenFiles    uint64       `json:"open_files"`    // 0: not known, nor are the next two
	FileBytes    uint64       `json:"file_bytes"`    // how long one may be
	AddressBytes uint64       `json:"address_bytes"` // how much it may map
	MemoryBytes  uint64       `json:"memory_bytes"`  // 0: not known
	FittedBytes  uint64       `json:"fitted_bytes"`  // MemoryBytes when the node started; 0: it is no node
	SwappedBytes uint64       `json:"swapped_bytes"` // of its memory, now
	Processors   int          `json:"processors"`
	Threads      int          `json:"threads"` // GOMAXPROCS
	Quota        cgroup.Quota `json:"quota"`
}

// OwnLimits are those of this process, now.
func OwnLimits() Limits {
	l := Limits{MemoryBytes: memory.Limit(), SwappedBytes: memory.Swapped(), Processors: runtime.NumCPU(), Threads: runtime.GOMAXPROCS(0), Quota: cgroup.Processors()}
	l.OpenFiles, l.FileBytes, l.AddressBytes = resourceLimits()
	return l
}

const (
	unlimited      = math.MaxUint64
	fewFiles       = 65536
	tooFewFiles    = 4096
	shortFile      = 1 << 30
	littleAddress  = 1 << 40
	littleMemory   = 1 << 30
	tablePerMemory = 32       // bytes of a table for each of memory: free pages and the system's page tables take up to 18 MB for each GB
	muchSwapped    = 32 << 20 // the system takes a few megabytes that nobody misses
	oftenThrottled = 0.01     // of the periods: that shows in a 99th percentile
)

// limits looks at those of the member, or else at this process's.
func (p Patient) limits() []Finding {
	whose, l := Finding{Check: "limits", Status: OK, Found: "those of the node that runs"}, p.Limits
	if l == nil {
		own := OwnLimits()
		whose.Found, l = "those of this command; a service has others, which show here while it runs", &own
	}
	out := []Finding{whose, skipped("open files")}
	if l.OpenFiles > 0 {
		out = []Finding{whose, l.openFiles(), l.fileSize(p.Table), l.addressSpace()}
	}
	return append(out, l.memory(p.Table), l.processors())
}

func (l Limits) openFiles() Finding {
	f := Finding{Check: "open files", Status: OK, Found: fmt.Sprintf("up to %d", l.OpenFiles)}
	if l.OpenFiles < fewFiles {
		f.Status, f.Advice = Warn, "raise it (LimitNOFILE=1048576 in the unit, ulimit -n): each visitor's connection takes one"
	}
	if l.OpenFiles < tooFewFiles {
		f.Status = Fail
	}
	return f
}

func (l Limits) fileSize(table uint64) Finding {
	f := Finding{Check: "file size", Status: OK, Found: "unlimited"}
	if l.FileBytes != unlimited {
		f.Status, f.Found = Warn, fmt.Sprintf("%d MB (ulimit -f)", l.FileBytes>>20)
		f.Advice = "ulimit -f unlimited (LimitFSIZE=infinity in the unit): the table is one file, and a node ends when that cannot grow"
	}
	if l.FileBytes < max(shortFile, 2*table) {
		f.Status = Fail
	}
	return f
}

func (l Limits) addressSpace() Finding {
	f := Finding{Check: "address space", Status: OK, Found: "unlimited"}
	switch {
	case neverOvercommits():
		f.Status, f.Found = Warn, "vm.overcommit_memory is 2: memory must be there before it is mapped"
		f.Advice = "sysctl vm.overcommit_memory=0, the default"
	case l.AddressBytes < littleAddress:
		f.Status, f.Found = Warn, fmt.Sprintf("%d MB (ulimit -v)", l.AddressBytes>>20)
		f.Advice = "ulimit -v unlimited: the table is mapped once, with room to grow"
	}
	return f
}

func (l Limits) memory(table uint64) Finding {
	total := memory.Total()
	if total == 0 {
		return skipped("memory")
	}
	f := Finding{Check: "memory", Status: OK, Found: fmt.Sprintf("%d MB, of which %d MB are available", total>>20, memory.Available()>>20)}
	if l.MemoryBytes < total {
		f.Found += fmt.Sprintf("; %d MB for this container, service or process", l.MemoryBytes>>20)
	}
	if l.SwappedBytes >= 1<<20 {
		f.Found += fmt.Sprintf("; %d MB of its own are swapped out", l.SwappedBytes>>20)
	}
	switch {
	case l.SwappedBytes > muchSwapped:
		f.Status, f.Advice = Warn, "keep it from being swapped (MemorySwapMax=0 in the unit, a container's --memory-swap as high as its --memory, or swapoff -a), and restart it: all clients wait while a page comes back"
	case l.MemoryBytes < l.FittedBytes/10*9: // that of a virtual machine may come and go a little
		f.Status, f.Advice = Warn, fmt.Sprintf("restart the node: it goes by the %d MB that it had at its start, and may run out of memory", l.FittedBytes>>20)
	case l.MemoryBytes < table/tablePerMemory:
		f.Status, f.Advice = Warn, fmt.Sprintf("give it %d GB or more: it may run out of memory when much of its table of %d GB is deleted or expires at once", (table/tablePerMemory-1)>>30+1, table>>30)
	case l.MemoryBytes < littleMemory:
		f.Status, f.Advice = Warn, "give it 1 GB: rows in memory and caches take some hundred megabytes under load"
	}
	return f
}

func (l Limits) processors() Finding {
	f := Finding{Check: "processors", Status: OK, Found: fmt.Sprintf("%d, on which parlor runs %d threads at a time (GOMAXPROCS)", l.Processors, l.Threads)}
	q := l.Quota
	throttled := float64(q.Throttled) / float64(max(q.Periods, 1))
	if q.Processors > 0 {
		f.Found += fmt.Sprintf("; a quota gives it the time of %.3g, and has stopped it in %.0f %% of the periods", q.Processors, 100*throttled)
	}
	switch {
	case q.Processors > 0 && q.Processors < 1, throttled > oftenThrottled:
		f.Status, f.Advice = Warn, "raise the quota or take it away (CPUQuota= in the unit, the container's limit): each stop holds all clients up, for up to 100 ms"
	case min(l.Processors, l.Threads) < 2:
		f.Status, f.Advice = Warn, "give it two processors or more: with one, a slow request holds up the log"
	}
	return f
}

func skipped(check string) Finding {
	return Finding{Check: check, Status: Skip, Found: "known on Linux only"}
}
