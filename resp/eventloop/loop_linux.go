package eventloop

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Group is some loops, among which connections are shared out.
type Group struct {
	hooks Hooks
	loops []*loop
	next  atomic.Uint32
	rings []*ring // none where the system has none for this process
}

// New starts n loops, which run until Close.
func New(n int, hooks Hooks) (*Group, error) {
	if hooks.Turned == nil {
		hooks.Turned = func(int) {}
	}
	if hooks.Lull == nil {
		hooks.Lull = func(int) bool { return false }
	}
	if hooks.HeldUp == nil {
		hooks.HeldUp = func() bool { return false }
	}
	g := &Group{hooks: hooks}
	for range n + ringsBeside {
		r, err := newRing()
		if err != nil {
			break // one call for each socket then
		}
		g.rings = append(g.rings, r)
	}
	for i := range n {
		l, err := newLoop(g, i)
		if err != nil {
			g.Close()
			return nil, err
		}
		g.loops = append(g.loops, l)
	}
	return g, nil
}

// Take makes a connection of its own of a TCP connection, which is closed. On
// an error it is not.
func (g *Group) Take(conn *net.TCPConn) (*Conn, error) {
	fd, err := duplicate(conn)
	if err != nil {
		return nil, err
	}
	c := &Conn{fd: fd, local: conn.LocalAddr(), remote: conn.RemoteAddr()}
	c.changed.L = &c.mu
	c.loop = g.loops[int(g.next.Add(1))%len(g.loops)]
	if err := c.loop.add(c); err != nil {
		syscall.Close(fd)
		return nil, err
	}
	_ = conn.Close() // the runtime's poller must not be woken for it any more
	return c, nil
}

// Close ends the loops and waits for them. The connections must have been
// closed.
func (g *Group) Close() {
	for _, l := range g.loops {
		l.close()
	}
	for _, r := range g.rings {
		r.mu.Lock() // for ever: nobody uses it any more
		r.close()
	}
}

// duplicate gives another descriptor of the same socket, which does not block.
func duplicate(conn *net.TCPConn) (fd int, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var errno syscall.Errno
	if err := raw.Control(func(old uintptr) {
		r, _, e := syscall.Syscall(syscall.SYS_FCNTL, old, syscall.F_DUPFD_CLOEXEC, 0)
		fd, errno = int(r), e
	}); err != nil {
		return 0, err
	}
	if errno != 0 {
		return 0, os.NewSyscallError("fcntl", errno)
	}
	return fd, nil
}

// loop is a goroutine that waits for what happens to its connections.
type loop struct {
	group  *Group
	number int
	turns  int // since the last lull

	epoll    int
	bell     int // an eventfd that ends it
	ended    chan struct{}
	relieved chan struct{} // closed when its stand-in has ended

	mu         sync.Mutex
	conns      map[int32]*Conn // by descriptor
	generation int32           // of the connection that came last: descriptors are used again
}

// everything is what a connection is watched for: each change is told once.
// syscall.EPOLLET is negative.
const everything = syscall.EPOLLIN | syscall.EPOLLOUT | syscall.EPOLLRDHUP | syscall.EPOLLET&0xffffffff

func newLoop(group *Group, number int) (*loop, error) {
	epoll, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	bell, _, errno := syscall.Syscall(syscall.SYS_EVENTFD2, 0, syscall.O_CLOEXEC|syscall.O_NONBLOCK, 0)
	if errno != 0 {
		syscall.Close(epoll)
		return nil, os.NewSyscallError("eventfd2", errno)
	}
	l := &loop{group: group, number: number, epoll: epoll, bell: int(bell), ended: make(chan struct{}), relieved: make(chan struct{}), conns: map[int32]*Conn{}}
	if err := syscall.EpollCtl(epoll, syscall.EPOLL_CTL_ADD, l.bell, &syscall.EpollEvent{Events: syscall.EPOLLIN, Fd: int32(l.bell)}); err != nil {
		syscall.Close(epoll)
		syscall.Close(l.bell)
		return nil, os.NewSyscallError("epoll_ctl", err)
	}
	go l.run()
	go l.standIn()
	return l, nil
}

func (l *loop) close() {
	one := [8]byte{1}
	_, _ = syscall.Write(l.bell, one[:])
	<-l.ended
	<-l.relieved
	syscall.Close(l.bell)
	syscall.Close(l.epoll)
}

func (l *loop) add(c *Conn) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.generation++
	c.generation = l.generation
	l.conns[int32(c.fd)] = c
	event := syscall.EpollEvent{Events: everything, Fd: int32(c.fd), Pad: c.generation}
	if err := syscall.EpollCtl(l.epoll, syscall.EPOLL_CTL_ADD, c.fd, &event); err != nil {
		delete(l.conns, int32(c.fd))
		return os.NewSyscallError("epoll_ctl", err)
	}
	return nil
}

// forget is called before the descriptor is closed, which takes it out of the
// system's table as well.
func (l *loop) forget(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, int32(c.fd))
}

// find gives nil if the event is of a connection that is gone.
func (l *loop) find(e *syscall.EpollEvent) *Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.conns[e.Fd]; c != nil && c.generation == e.Pad {
		return c
	}
	return nil
}

func (l *loop) run() {
	defer close(l.ended)
	events := make([]syscall.EpollEvent, ringSize)
	owned := make([]*Conn, 0, ringSize)
	for last := false; !last; {
		owned, last = l.take(events[:l.next(events)], owned[:0])
		l.serve(owned)
		clear(owned)
	}
}

// take tells connections what has happened to them, and appends those that the caller owns from now on.
// The bell, once rung, is among all later events.
func (l *loop) take(events []syscall.EpollEvent, owned []*Conn) (_ []*Conn, rung bool) {
	for i := range events {
		if int(events[i].Fd) == l.bell {
			rung = true
		} else if c := l.find(&events[i]); c != nil && c.tell(events[i].Events) {
			owned = append(owned, c)
		}
	}
	return owned, rung
}

// longTurn is after what time a turn ends although there is more to serve, so that
// what is left until its end does not wait for all that came with it.
const longTurn = 500 * time.Microsecond

func (l *loop) serve(owned []*Conn) {
	l.group.readAhead(owned)
	began := time.Now()
	for i, c := range owned {
		if i%8 == 7 && time.Since(began) > longTurn {
			l.group.hooks.Turned(l.number)
			began = time.Now()
		}
		c.ready(l.number)
	}
	l.group.hooks.Turned(l.number)
}

// lullEvery is after how many turns there is a lull at the latest.
const lullEvery = 8

// next gives what has happened since the last turn.
func (l *loop) next(events []syscall.EpollEvent) int {
	l.turns++
	due := l.turns == lullEvery
	if !due {
		if n := poll(l.epoll, events); n > 0 {
			return n
		}
	}
	l.turns = 0
	if waited := l.group.hooks.Lull(l.number); waited || due {
		if n := poll(l.epoll, events); n > 0 {
			return n
		}
	}
	return l.wait(events)
}

// wait waits until something happens. While it blocks, its thread holds one of the
// runtime's processors until the runtime takes it away, for which it may take
// 10 ms, while others who were woken have none. So before it does, those who
// were woken here come first, and it does not block for long as long as there
// was something to do a moment ago.
func (l *loop) wait(events []syscall.EpollEvent) int {
	runtime.Gosched()
	if n := poll(l.epoll, events); n > 0 {
		return n
	}
	for range shortWaits {
		if n := block(l.epoll, events, 1); n > 0 {
			return n
		}
		runtime.Gosched()
	}
	return block(l.epoll, events, -1)
}

// shortWaits is for how many milliseconds a loop counts as busy.
const shortWaits = 20

// block waits for events, for so many milliseconds; -1: for ever.
func block(epoll int, events []syscall.EpollEvent, ms int) int {
	n, err := syscall.EpollWait(epoll, events, ms)
	if err != nil && err != syscall.EINTR {
		panic(fmt.Sprintf("waiting for sockets: %v", err)) // only a descriptor that is none does that
	}
	return max(n, 0)
}
