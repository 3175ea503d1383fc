package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// What rots is found by reading it. The leader has every member sum up the
// same piece of the table as of the same entry and compares the sums; the
// piece moves through all rows, round and round. Each member takes a
// copy-on-write view when its state machine is at the entry and reads it in
// the background. No entry is written for this: an idle group stays idle.

// scrubNotice is how long before the entry the members are told, scrubWait how
// long they wait for it: entries may have stopped coming.
const (
	scrubNotice = 200 * time.Millisecond
	scrubWait   = 3 * scrubNotice
)

// A piece is read evenly over a scrubShare of the time between two. All members read it at the same
// moment, so no majority could write without waiting behind it if they read as fast as they can.
const scrubShare = 8

// scrubArgs names a piece: rows from a key on, so many bytes, as of the first
// entry at or above an index.
type scrubArgs struct {
	Index uint64 `json:"index"`
	From  []byte `json:"from"`
	Bytes int64  `json:"bytes"`
}

// scrubAnswer is what a member has in the piece.
type scrubAnswer struct {
	Index  uint64 `json:"index"` // the entry that it is as of
	Next   []byte `json:"next"`  // nil: the piece was the last
	Rows   int    `json:"rows"`
	Size   int64  `json:"size"`
	Hash   string `json:"hash"`
	Damage string `json:"damage,omitempty"` // why it could not be read
}

// fingerprint is what members must agree on.
func (a scrubAnswer) fingerprint() string {
	if a.Damage != "" {
		return damaged + a.Damage
	}
	return fmt.Sprintf("%s over %d rows as of entry %d up to %q", a.Hash, a.Rows, a.Index, a.Next)
}

// scrubber is how far the pieces have come. Every member keeps it, so that the
// next leader goes on from there.
type scrubber struct {
	mu    sync.Mutex
	from  []byte
	index uint64 // applied when the leader looked last
	at    time.Time
	last  string     // fingerprint of the last answer
	busy  sync.Mutex // one piece at a time

	unread []byte // the row at which the only voter goes on (damage.go); guarded by busy
}

// answer keeps what this member says of a piece.
func (s *scrubber) answer(a scrubAnswer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = a.fingerprint()
}

func (s *scrubber) said(fingerprint string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last == fingerprint
}

func (s *scrubber) position() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.from
}

func (s *scrubber) move(to []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.from = to
}

// ahead is how many entries may come until all members have heard of an
// index: none in a group that is idle.
func (s *scrubber) ahead(applied uint64, now time.Time) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	passed, entries := now.Sub(s.at), applied-s.index
	s.index, s.at = applied, now
	if entries == 0 || passed <= 0 {
		return 0
	}
	return 1 + uint64(float64(entries)*scrubNotice.Seconds()/passed.Seconds())
}

// scrubPiece gives the bytes of a piece, and the time over which it is read.
func (n *Node) scrubPiece() (bytes int64, spread time.Duration) {
	every := n.opt.Timing.Scrub
	return max(1, int64(float64(n.opt.Limits.ScrubBytes)*every.Seconds())), min(every/scrubShare, compareTimeout/2)
}

// headStart is by how much a reader is ahead of one who takes spread for the whole piece.
func headStart(begun time.Time, spread time.Duration, done, piece int64) time.Duration {
	return time.Duration(min(float64(done)/float64(piece), 1)*float64(spread)) - time.Since(begun)
}

// countScrubbed is told of rows that were read, and where the next ones begin.
func (n *Node) countScrubbed(rows int, bytes int64, next []byte) {
	n.metrics.scrubbedRows.Add(rows)
	n.metrics.scrubbedBytes.AddInt64(bytes)
	if next == nil {
		n.metrics.scrubPasses.Inc()
	}
}

// compareRows compares the next piece.
func (n *Node) compareRows(reign context.Context, d *doubt) {
	if n.onlyVoter() {
		n.proofread(reign)
		return
	}
	ctx, cancel := context.WithTimeout(reign, compareTimeout)
	defer cancel()
	applied := n.db.State().Index
	piece, _ := n.scrubPiece()
	args := scrubArgs{Index: applied + n.scrub.ahead(applied, time.Now()), From: n.scrub.position(), Bytes: piece}
	var mu sync.Mutex
	answers := map[string]scrubAnswer{}
	f := n.survey(ctx, fmt.Sprintf("the piece of the table from %q on", args.From), args.Index, func(ctx context.Context, id string) (string, error) {
		var a scrubAnswer
		var err error
		if id == n.id.NodeID {
			a, err = n.sumUp(ctx, args)
		} else {
			err = n.calls.call(ctx, id, callScrub, args, &a)
		}
		if err == nil {
			mu.Lock()
			answers[id] = a
			mu.Unlock()
		}
		return a.fingerprint(), err
	})
	own, ok := answers[n.id.NodeID]
	if !ok {
		return // entries stopped coming, or came too fast: the next round finds it so
	}
	f.Index = own.Index
	for id, a := range answers {
		if a.Index != own.Index { // it was given a snapshot meanwhile
			delete(f.Answers, id)
		}
	}
	if n.settle(reign, f, d) && len(f.Answers) > 1 {
		n.scrub.move(own.Next)
	}
}

func (n *Node) answerScrub(ctx context.Context, _ string, body []byte) (any, error) {
	var args scrubArgs
	if err := json.Unmarshal(body, &args); err != nil || args.Bytes <= 0 {
		return nil, fault.New(fault.Invalid, "the call cannot be read")
	}
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	a, err := n.sumUp(ctx, args)
	if err == nil {
		n.scrub.move(a.Next)
	}
	return a, err
}

// sumUp waits for the entry and reads the piece. A piece that cannot be read
// is an answer too.
func (n *Node) sumUp(ctx context.Context, args scrubArgs) (scrubAnswer, error) {
	if err := n.serves(); err != nil {
		return scrubAnswer{}, err // damage is known, and ends the process wherever it is read
	}
	if !n.scrub.busy.TryLock() {
		return scrubAnswer{}, errors.New("a piece is being read already")
	}
	defer n.scrub.busy.Unlock()
	type taken struct {
		view *storage.Snapshot
		err  error
	}
	views := make(chan taken, 1)
	if err := n.fsm.CaptureAt(args.Index, func(s *storage.Snapshot, err error) { views <- taken{s, err} }); err != nil {
		return scrubAnswer{}, err
	}
	var t taken
	wait := time.NewTimer(scrubWait)
	defer wait.Stop()
	select {
	case t = <-views:
	case <-wait.C:
		if n.fsm.Disarm() {
			return scrubAnswer{}, raftfsm.ErrTooEarly
		}
		t = <-views
	case <-ctx.Done():
		if n.fsm.Disarm() {
			return scrubAnswer{}, ctx.Err()
		}
		t = <-views
	}
	if t.err != nil {
		return scrubAnswer{}, t.err
	}
	defer t.view.Close()
	started := time.Now()
	_, spread := n.scrubPiece()
	a, err := digest(ctx, t.view, args, spread)
	if err == nil {
		n.scrub.answer(a)
		n.countScrubbed(a.Rows, a.Size, a.Next)
		n.metrics.scrub.UpdateDuration(started)
	}
	return a, err
}

// digest sums the piece up, and rests while it is ahead of who takes spread for a whole one. Bad pages
// of the data file show as a panic or a fault in the code that follows their pointers.
func digest(ctx context.Context, view *storage.Snapshot, args scrubArgs, spread time.Duration) (a scrubAnswer, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	a.Index = view.State().Index
	defer func() {
		if p := recover(); p != nil {
			a.Damage = fmt.Sprint(p)
		}
	}()
	begun := time.Now()
	e, err := keyspace.Digest(view, args.From, args.Bytes, func(done int64) error {
		view.Rest(headStart(begun, spread, done, args.Bytes))
		return errors.Join(view.Err(), ctx.Err())
	})
	if err != nil {
		return scrubAnswer{}, err
	}
	a.Next, a.Rows, a.Size = bytes.Clone(e.Next), e.Rows, e.Bytes
	a.Hash = e.Hash.String()
	return a, nil
}
