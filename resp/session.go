package resp

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/parlorchat/parlor/resp/wire"
	"github.com/parlorchat/parlor/storage/command"
)

// replyMode is what CLIENT REPLY chose.
type replyMode uint8

const (
	replyOn   replyMode = iota
	replyOff            // none
	replySkip           // not to this command
	replySkipNext
)

// session is the state of one connection. Its methods belong to who serves the
// connection: its goroutine, or while that lets it rest the event loop and who
// answers its writes. What CLIENT LIST shows to others is atomic or under mu.
type session struct {
	server *Server
	guard  *guardConn
	id     int64
	since  time.Time
	addr   string // of the client
	laddr  string // of the server

	proto      atomic.Int32            // resp2 or resp3
	user       atomic.Pointer[aclUser] // nil: not authenticated
	expelled   atomic.Bool             // the connection is being ended by others
	changing   atomic.Bool             // it changes users
	db         atomic.Int32            // that SELECT chose
	judged     *aclUser                // by whose rights the last command was let through
	localReads bool                    // READONLY: reads need not see what other nodes committed
	replies    replyMode
	tx         transaction
	out        []byte    // replies not yet pushed
	leaving    departure // replies that are being made, or about to be emitted
	inLine     *claim    // at the exit, of a call that blocks; nil: none
	bulkTurn   *claim    // of the writes that are under way; nil: they are not bulk
	told       hearers   // of what it has published just now
	lane       *lane     // of the event loop that serves it now; nil: none does
	turn       *turn     // what it has to say goes out at the end of this; nil: at once
	broken     bool      // the connection is lost or about to end
	leaderless bool      // a command of this batch has waited for the group in vain
	unsettled  bool      // nobody knows what became of its last write
	run        run
	passed     time.Duration // by the stopwatch, when it has passed a turnstile
	tried      time.Duration // that a command which waits has been carried out for
	waited     time.Duration // of the local command under way: for the group
	random     *rand.Rand
	reads      command.Call // the read under way, kept for its memory

	lastUsed   atomic.Int64 // by the server's stopwatch
	busyAt     atomic.Int64 // likewise: when endIdle last found it busy
	serving    atomic.Bool  // commands are being carried out
	monitoring atomic.Bool
	slowSince  atomic.Int64 // ms since 1970 since when more than the soft limit waits; 0: it does not
	txBytes    atomic.Int64 // that MULTI and WATCH keep
	names      names
	lastCmd    atomic.Pointer[entry]
	queued     atomic.Int32               // commands in MULTI; -1: not in one
	unblock    atomic.Pointer[chan bool]  // set while blocked; true: with an error
	held       atomic.Bool                // by CLIENT PAUSE
	hears      atomic.Pointer[subscriber] // once it has subscribed
	tracker    atomic.Pointer[tracker]    // while it tracks keys

	onCaughtUp func(error) // caughtUp, made once

	mu       sync.Mutex
	underWay func() // gives up what nobody waits for
	name     string
	libName  string
	libVer   string
}

// firstClientID is where a server begins to count its connections: far from where other nodes and earlier starts
// do. Behind a proxy an id is soon used at another one, where it must not be a stranger's. Numbers of JavaScript hold it.
func firstClientID() int64 { return rand.Int64N(1e12) }

func newSession(server *Server, guard *guardConn, id int64) *session {
	s := &session{
		server: server,
		guard:  guard,
		id:     id,
		since:  time.Now(),
		addr:   guard.RemoteAddr().String(),
		laddr:  guard.LocalAddr().String(),
	}
	s.proto.Store(wire.RESP2)
	s.queued.Store(-1)
	s.lastUsed.Store(int64(s.server.stopwatch()))
	s.run.s, s.run.answered = s, firstOfSession
	s.onCaughtUp, guard.giveWay = s.caughtUp, s.giveWay
	if guard.socket != nil {
		guard.socket.Serve(s.ready)
	}
	return s
}

// serve answers the commands of a batch in order.
func (s *session) serve(batch [][][]byte) {
	s.giveWay(len(batch))
	s.run.current = false
	s.collect(batch)
	s.answer()
}

// idle is for how long the client has sent nothing.
func (s *session) idle() time.Duration {
	return s.server.stopwatch() - time.Duration(s.lastUsed.Load())
}

// collect is the first half of serve: what it leaves to be carried out stands
// in run. At an EXEC that would wait, who must not gives the rest of the batch back
// to the guard, and is told false.
func (s *session) collect(batch [][][]byte) (all bool) {
	s.leaderless = false
	s.lastUsed.Store(int64(s.server.stopwatch()))
	s.serving.Store(true)
	s.holdInvalidations()
	for i, args := range batch {
		if s.broken {
			break
		}
		if s.guard.hurried && isExec(args) && !s.transactionRides() {
			s.tell()
			s.guard.batch = slices.Delete(batch, 0, i)
			return false
		}
		s.dispatch(args)
	}
	s.guard.reuse(batch)
	return true
}

// answer is the second half of serve.
func (s *session) answer() {
	s.tell()
	s.run.flush()
	s.pushReplies()
	s.depart()
	s.sendInvalidations()
	s.guard.endBatch()
	s.serving.Store(false)
}

// tell lets subscribers have what was published: at once, or together with what
// others publish in the same turn.
func (s *session) tell() {
	if s.turn == nil {
		s.told.flush()
		return
	}
	s.turn.tell(&s.told)
}

// emit adds the reply to one command.
func (s *session) emit(r command.Reply) {
	switch s.replies {
	case replyOff, replySkip:
		return
	}
	size := len(r.Str) + frameBytes
	if len(r.Elems) > 0 {
		size = wire.Length(&r)
	}
	if size > cap(s.out)-len(s.out) {
		s.makeRoom(size)
	}
	s.out = wire.AppendReply(s.out, r, int(s.proto.Load()))
	if len(s.out) >= pooledBuffer {
		s.pushReplies()
	}
}

// frameBytes is more than a reply without elements takes besides its text.
const frameBytes = 32

// makeRoom lets out take a reply of about so many bytes. Left to append, a buffer would outgrow the pool before it is
// full, and that of a long reply be copied again and again, each time in one go: nobody else runs meanwhile if the
// garbage collector is waiting, not even raft.
func (s *session) makeRoom(size int) {
	if size <= pooledBuffer && len(s.out)+size > pooledBuffer {
		s.pushReplies()
	}
	if s.out == nil {
		s.out = getBuffer()
	}
	if all := len(s.out) + size; all > cap(s.out) {
		small := s.out
		s.out = append(make([]byte, 0, max(all, min(2*all, pooledBuffer))), small...)
		if all > pooledBuffer { // else the new one takes its place in the pool
			putBuffer(small)
		}
	}
}

// pushReplies sends what was emitted on its way.
func (s *session) pushReplies() {
	s.guard.answered()
	out := s.out
	s.out = nil
	if len(out) == 0 {
		putBuffer(out)
		return
	}
	s.leaving.bytes += len(out)
	if err := s.guard.push(out, s.turn); err != nil {
		s.broken = true
	}
}

// end lets the connection end when the client has got its replies.
func (s *session) end() {
	s.broken = true
	s.guard.stopReading()
}

// fail ends the connection with an error, whatever was going on.
func (s *session) fail(text string) {
	s.serving.Store(false)
	s.told.flush()
	s.leaveLine()
	s.run.items = nil
	s.out = wire.AppendLine(s.out, '-', []byte(text))
	s.pushReplies()
	s.depart()
	s.end()
}

// authenticated says whether the client may do more than log in.
func (s *session) authenticated() bool { return s.guard.authenticated }

// rng gives the source of randomness for reads. Not for secrets.
func (s *session) rng() *rand.Rand {
	if s.random == nil {
		s.random = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	}
	return s.random
}

// reset makes the connection as new, for RESET.
func (s *session) reset() {
	s.closeTx()
	s.proto.Store(wire.RESP2)
	s.db.Store(0)
	s.localReads, s.unsettled = false, false
	s.stopListening()
	s.stopTracking()
	s.server.monitors.leave(s)
	s.guard.patient = false
	s.replies = replyOn
	s.enter()
	s.mu.Lock()
	s.name = ""
	s.mu.Unlock()
}
