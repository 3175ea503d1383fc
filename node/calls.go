package node

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/link"
	"github.com/parlorchat/parlor/node/transport"
)

// Calls between members: questions with a short answer, many at a time on one
// connection. Bodies are JSON.
const (
	callLimit   = 1 << 20
	callsAtOnce = 64 // of one peer, being answered
)

// handler answers a call of a member.
type handler func(ctx context.Context, peer string, body []byte) (any, error)

// callServer answers the calls of other members.
type callServer struct {
	ctx     context.Context // ends with the member
	methods map[string]handler
	removed func(nodeID string) bool
}

func (s *callServer) serve(conn *tls.Conn) {
	peer := link.PeerID(conn.ConnectionState())
	ctx, cancel := context.WithCancel(s.ctx)
	var answering sync.WaitGroup
	defer answering.Wait()
	defer cancel()
	r := bufio.NewReader(conn)
	w := newFrameWriter(conn, deadAfter)
	slots := make(chan struct{}, callsAtOnce)
	for {
		f, err := link.ReadFrame(r, callLimit)
		if err != nil || f.Kind != link.Call {
			return
		}
		slots <- struct{}{}
		answering.Add(1)
		go func() {
			defer answering.Done()
			defer func() { <-slots }()
			kind, body := s.answer(ctx, peer, f.Body)
			if w.write(kind, f.ID, body) != nil {
				conn.Close()
			}
		}()
	}
}

func (s *callServer) answer(ctx context.Context, peer string, call []byte) (link.Kind, []byte) {
	if s.removed(peer) {
		return link.Refusal, encodeError(errRemoved(peer))
	}
	name, args, _ := bytes.Cut(call, []byte{0})
	h := s.methods[string(name)]
	if h == nil {
		return link.Refusal, encodeError(fault.New(fault.Invalid, "this member knows no call "+string(name)))
	}
	out, err := h(ctx, peer, args)
	if err != nil {
		return link.Refusal, encodeError(err)
	}
	body, err := json.Marshal(out)
	if err != nil {
		return link.Refusal, encodeError(err)
	}
	return link.Answer, body
}

func encodeError(err error) []byte {
	e := fault.New(fault.Internal, err.Error())
	errors.As(err, &e)
	b, _ := json.Marshal(e)
	return b
}

func decodeError(b []byte) error {
	e := new(fault.Error)
	if json.Unmarshal(b, e) != nil || e.Code == "" {
		return fault.New(fault.Internal, "the member answered an error that cannot be read")
	}
	return e
}

// deadAfter is for how long a connection may take nothing, or give no answer, until it
// counts as dead. The system says so only much later: where a network was cut, it sends
// what was lost again after ever longer pauses, up to two minutes, also when all is well
// again; and where a router has forgotten the connection, it does that for a quarter of
// an hour.
const deadAfter = 5 * time.Second

// frameWriter lets several goroutines write frames. All wait for one who cannot, so
// none may take longer than limit; after that nothing can be written any more.
type frameWriter struct {
	conn  net.Conn
	limit time.Duration
	mu    sync.Mutex
	w     *bufio.Writer
}

func newFrameWriter(conn net.Conn, limit time.Duration) *frameWriter {
	return &frameWriter{conn: conn, limit: limit, w: bufio.NewWriter(conn)}
}

func (w *frameWriter) write(kind link.Kind, id uint64, parts ...[]byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.conn.SetWriteDeadline(time.Now().Add(w.limit)); err != nil {
		return err
	}
	if err := link.WriteFrame(w.w, kind, id, parts...); err != nil {
		return err
	}
	return w.w.Flush()
}

// callClient asks other members. It keeps one connection a member and dials
// when there is something to ask.
type callClient struct {
	guard *link.Guard
	book  *transport.Book
	mu    sync.Mutex
	conns map[string]*callConn
	shut  bool
}

func newCallClient(g *link.Guard, book *transport.Book) *callClient {
	return &callClient{guard: g, book: book, conns: map[string]*callConn{}}
}

// call asks a member and decodes its answer into out. An *Error is the
// member's own; any other error says that it was not reached, or did not
// answer in time.
func (c *callClient) call(ctx context.Context, id, method string, args, out any) error {
	addr := c.book.Find(id)
	if addr == "" {
		return errNoAddress(id)
	}
	return c.callAt(ctx, id, addr, method, args, out)
}

// errNoAddress is for a member that the book does not know.
func errNoAddress(id string) error {
	return fault.New(fault.Unreachable, "the address of member "+id+" is not known")
}

// notConnected says whether a request has failed before any of it was sent.
func notConnected(err error) bool {
	var failed *net.OpError
	return errors.As(err, &failed) && failed.Op == "dial"
}

// callAt asks whoever is at addr; id may be empty.
func (c *callClient) callAt(ctx context.Context, id, addr, method string, args, out any) error {
	body, err := json.Marshal(args)
	if err != nil {
		return err
	}
	answer, err := c.ask(ctx, id, addr, method, body)
	if err != nil {
		return err
	}
	return json.Unmarshal(answer, out)
}

// ask is callAt with what goes over the network.
func (c *callClient) ask(ctx context.Context, id, addr, method string, body []byte) ([]byte, error) {
	for {
		conn, err := c.connect(ctx, id, addr)
		if err != nil {
			return nil, err
		}
		answer, err := conn.ask(ctx, method, body)
		if errors.Is(err, link.ErrOld) {
			continue // it was replaced since we have it: nothing was asked
		}
		return answer, err
	}
}

func (c *callClient) connect(ctx context.Context, id, addr string) (*callConn, error) {
	key := id + "@" + addr
	c.mu.Lock()
	conn := c.conns[key]
	c.mu.Unlock()
	if conn != nil && conn.usable() {
		return conn, nil
	}
	raw, life, err := link.Dial(ctx, c.guard, link.ProtoCalls, id, addr)
	if err != nil {
		return nil, err
	}
	fresh := newCallConn(raw, life, deadAfter)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shut {
		raw.Close()
		return nil, net.ErrClosed
	}
	if other := c.conns[key]; other != nil && other != conn && other.usable() {
		raw.Close() // another caller was faster
		return other, nil
	}
	if conn != nil {
		conn.retire()
	}
	c.conns[key] = fresh
	go fresh.read()
	return fresh, nil
}

// retire sees to it that the next call to a member goes over a new connection.
func (c *callClient) retire(id, addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn := c.conns[id+"@"+addr]; conn != nil {
		conn.retire()
	}
}

func (c *callClient) close() {
	c.mu.Lock()
	c.shut = true
	conns := c.conns
	c.conns = map[string]*callConn{}
	c.mu.Unlock()
	for _, conn := range conns {
		conn.conn.Close()
		<-conn.done
	}
}

// callConn is a connection with questions under way.
type callConn struct {
	conn net.Conn
	w    *frameWriter
	done chan struct{} // closed when nothing more is read
	life link.Lifespan

	mu      sync.Mutex
	err     error     // why it is broken
	retired bool      // closed as soon as nothing waits
	asked   time.Time // for the first time since the last answer; zero: not yet
	last    uint64
	waiting map[uint64]chan link.Frame
}

func newCallConn(conn net.Conn, life link.Lifespan, limit time.Duration) *callConn {
	return &callConn{
		conn:    conn,
		life:    life,
		w:       newFrameWriter(conn, limit),
		done:    make(chan struct{}),
		waiting: map[uint64]chan link.Frame{},
	}
}

// usable says whether a call may use it: it works, and is not too old.
func (c *callConn) usable() bool {
	if c.life.Over() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err == nil && !c.retired
}

// retire lets those who wait have their answers, and closes it then.
func (c *callConn) retire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retired = true
	if len(c.waiting) == 0 {
		c.conn.Close()
	}
}

// ask gives the connection up if it seems to be dead: the next one asks over another.
func (c *callConn) ask(ctx context.Context, method string, args []byte) ([]byte, error) {
	ch := make(chan link.Frame, 1)
	c.mu.Lock()
	if c.retired {
		c.mu.Unlock()
		return nil, link.ErrOld
	}
	if c.err != nil {
		c.mu.Unlock()
		return nil, c.err
	}
	c.last++
	id := c.last
	c.waiting[id] = ch
	if c.asked.IsZero() {
		c.asked = time.Now()
	}
	c.mu.Unlock()
	if err := c.w.write(link.Call, id, []byte(method), []byte{0}, args); err != nil {
		c.conn.Close()
		c.forget(id, true)
		return nil, c.life.Blame(err)
	}
	select {
	case f, ok := <-ch:
		switch {
		case !ok:
			return nil, c.err
		case f.Kind == link.Refusal:
			return nil, decodeError(f.Body)
		}
		return f.Body, nil
	case <-ctx.Done():
		c.forget(id, false)
		return nil, ctx.Err()
	}
}

// forget is called of a question that gets no answer. Nobody else is to ask here if the
// connection is known to be dead, or has been silent for too long.
func (c *callConn) forget(id uint64, dead bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retired = c.retired || dead || !c.asked.IsZero() && time.Since(c.asked) >= c.w.limit
	delete(c.waiting, id)
	if c.retired && len(c.waiting) == 0 {
		c.conn.Close()
	}
}

// read hands out answers until the connection ends.
func (c *callConn) read() {
	defer close(c.done)
	defer c.life.ResetOnLoss(c.conn, nil)()
	r := bufio.NewReader(c.conn)
	for {
		f, err := link.ReadFrame(r, callLimit)
		if err != nil {
			c.end(c.life.Blame(err))
			return
		}
		c.mu.Lock()
		c.asked = time.Time{}
		ch := c.waiting[f.ID]
		delete(c.waiting, f.ID)
		if c.retired && len(c.waiting) == 0 {
			c.conn.Close()
		}
		c.mu.Unlock()
		if ch != nil {
			ch <- f
		}
	}
}

func (c *callConn) end(err error) {
	c.conn.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
	for id, ch := range c.waiting {
		close(ch)
		delete(c.waiting, id)
	}
}
