package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/parlorchat/parlor/raftfsm"
)

// An entry's budget bounds the rows that it looks at, not how long the disk takes for them: that differs between
// members. One that takes minutes looks like a process that hangs, and whoever restarts it has the entry begun again, on
// all members and for ever. So a member says what it is at, and that it gets on.

// LongEntry is a log entry that a member has been carrying out for a second or more. Its reads and writes wait.
type LongEntry struct {
	Index   uint64  `json:"index"`
	Seconds float64 `json:"seconds"`           // so far, at least
	Command string  `json:"command,omitempty"` // that it was at a moment ago
	Key     string  `json:"key,omitempty"`     // the beginning of its first one, unless that is secret
}

// String says it as what a member does.
func (e *LongEntry) String() string {
	text := fmt.Sprintf("has been carrying out log entry %d for %.0f s", e.Index, e.Seconds)
	if e.Command != "" {
		text += ", and is at " + e.Command
	}
	if e.Key != "" {
		text += fmt.Sprintf(" %q", e.Key)
	}
	return text
}

const (
	stepEvery = time.Second
	// An entry is in the log of the process when it has taken longTold, and again after each longRetold.
	longTold, longRetold = 5 * time.Second, 30 * time.Second
)

// LongEntry is the one that this member is carrying out; nil: none.
func (n *Node) LongEntry() *LongEntry {
	if e := n.longEntry.Load(); e != nil && e.Index > n.fsm.Applied() {
		return e
	}
	return nil
}

// progress is what changes while the state machine gets on.
type progress struct {
	applied   uint64
	step      *raftfsm.Step // nil: no entry is under way
	diskWaits uint64        // not every row that it waits for is a step
}

func (n *Node) progress() progress {
	p := progress{applied: n.fsm.Applied(), step: n.fsm.Step()}
	if p.step != nil { // else they are those of others
		p.diskWaits = n.db.Stats().DiskWaits
	}
	return p
}

// followingEntries looks at the state machine until ctx ends.
func (n *Node) followingEntries(ctx context.Context, look func() progress) {
	every := time.NewTicker(stepEvery)
	defer every.Stop()
	var last progress
	var since time.Time // that its entry is under way
	tell := longTold
	for {
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
		now := look()
		if now != last {
			n.gotOn.Store(true)
		}
		if now.step == nil || last.step == nil || now.step.Index != last.step.Index {
			if e := n.longEntry.Swap(nil); tell > longTold {
				n.log.Info("the log entry that took long is done", "index", e.Index, "took", time.Since(since).Round(time.Second))
			}
			last, since, tell = now, time.Now(), longTold
			continue
		}
		took := time.Since(since).Round(stepEvery)
		e := newLongEntry(now.step, took)
		n.longEntry.Store(e)
		if took >= tell {
			n.log.Warn("a log entry takes long, and reads and writes wait for it; a restart would only begin it again", "index", e.Index,
				"for", took, "command", e.Command, "key", e.Key, "gets_on", now != last, "waits_for_disk", now.diskWaits != last.diskWaits)
			tell = took + longRetold
		}
		last = now
	}
}

func newLongEntry(s *raftfsm.Step, took time.Duration) *LongEntry {
	e := &LongEntry{Index: s.Index, Seconds: took.Seconds(), Command: s.Command}
	if !strings.HasPrefix(s.Key, "secret:") {
		e.Key = s.Key
	}
	return e
}
