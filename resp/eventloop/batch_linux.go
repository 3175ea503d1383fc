package eventloop

import "sync"

// ring gives one that nobody uses, locked; nil: there is none.
func (g *Group) ring() *ring {
	for _, r := range g.rings {
		if r.mu.TryLock() {
			return r
		}
	}
	return nil
}

// Write does TryWrite for some sockets of one group, in one call of the system
// if that is less work.
func Write(posts []Post) {
	for len(posts) >= worthARing {
		r := posts[0].Socket.plain().loop.group.ring()
		if r == nil {
			break
		}
		some := posts[:min(len(posts), ringSize)]
		r.write(some)
		r.mu.Unlock()
		posts = posts[len(some):]
	}
	for i := range posts {
		posts[i].Sent = posts[i].Socket.TryWrite(posts[i].Data)
	}
}

func (r *ring) write(posts []Post) {
	var whose [ringSize]*Post
	n := 0
	for i := range posts {
		p := &posts[i]
		p.Sent = 0
		if c, b := p.Socket.plain(), p.Socket.outgoing(p.Data); len(b) > 0 && c.hold() {
			whose[n], r.transfers[n] = p, transfer{fd: c.fd, b: b}
			n++
		}
	}
	r.carryOut(ringSend, n)
	for i, p := range whose[:n] {
		p.Socket.plain().open.RUnlock()
		p.Sent = p.Socket.went(r.transfers[i].n)
	}
	clear(r.transfers[:n])
}

func (c *Conn) plain() *Conn { return c }

func (c *Conn) outgoing(b []byte) []byte { return b }

func (c *Conn) went(n int) int { return n }

// hold keeps the descriptor open until open is unlocked. It says false if the
// connection is closed or about to be: who holds others must not wait.
func (c *Conn) hold() bool {
	if !c.open.TryRLock() {
		return false
	}
	if c.closed.Load() {
		c.open.RUnlock()
		return false
	}
	return true
}

// ahead is what was read before the owner of a connection has asked for it.
type ahead struct {
	buf  *[aheadBytes]byte // nil: nothing
	r, w int
}

const aheadBytes = 4 << 10

var aheadPool = sync.Pool{New: func() any { return new([aheadBytes]byte) }}

// take gives some of it.
func (a *ahead) take(b []byte) (n int) {
	n = copy(b, a.buf[a.r:a.w])
	if a.r += n; a.r == a.w {
		aheadPool.Put(a.buf)
		*a = ahead{}
	}
	return n
}

// readAhead reads from connections, of which the caller is the owner, for their
// next TryRead. Where that fails it is left to TryRead.
func (g *Group) readAhead(conns []*Conn) {
	if len(conns) < worthARing {
		return
	}
	if r := g.ring(); r != nil {
		r.read(conns)
		r.mu.Unlock()
	}
}

func (r *ring) read(conns []*Conn) {
	var whose [ringSize]*Conn
	var into [ringSize]*[aheadBytes]byte
	n := 0
	for _, c := range conns {
		if c.ahead.buf == nil && !c.much.Load() && c.hold() {
			c.input.Store(false)
			into[n] = aheadPool.Get().(*[aheadBytes]byte)
			whose[n], r.transfers[n] = c, transfer{fd: c.fd, b: into[n][:]}
			n++
		}
	}
	r.carryOut(ringReceive, n)
	for i, c := range whose[:n] {
		t := &r.transfers[i]
		if t.n > 0 {
			c.ahead = ahead{buf: into[i], w: t.n}
		} else {
			aheadPool.Put(into[i])
		}
		c.much.Store(t.n == aheadBytes)
		if !t.emptied() || c.hungUp.Load() {
			c.input.Store(true)
		}
		c.open.RUnlock()
	}
	clear(r.transfers[:n])
}
