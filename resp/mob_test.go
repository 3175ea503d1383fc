package resp

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/redis/redistest"
	"github.com/parlorchat/parlor/testdata/long"
)

// A mob does all that clients can do to some nodes and to each other, at the same time, and leaves
// in all ways that there are, while the lead changes. Whoever stays and reads gets whole frames and
// an answer, and afterwards nothing is kept, counted or claimed for anybody.
//
// PARLOR_MOB is how many connections come and go. No run can be repeated: the scheduler decides. It keeps
// all processors busy, so no other test runs beside it.
func TestAMobLeavesNothingBehind(t *testing.T) {
	long.Test(t)
	const atATime = 48
	visits, _ := strconv.Atoi(os.Getenv("PARLOR_MOB"))
	nodes := startNodes(t, 3)
	logged := &logText{}
	t.Cleanup(func() { // when the servers have closed
		if text := logged.String(); text != "" {
			t.Errorf("the servers have logged\n%s", text)
		}
	})
	log := slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: slog.LevelError}))
	config := Config{ClientMemory: 8 << 20, LongBytes: 1 << 20, PubsubLimit: 1 << 20, OutputLimit: 1 << 20}
	bare, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	servers := []*Server{
		startLogged(t, config, nodes[0], log),
		startLogged(t, withTLS(config), nodes[1], log),
		serve(t, NewOn(bareListener{bare}, config, nodes[2], log)),
		startLogged(t, config, startNode(t), log), // a node alone goes other ways
	}

	var left, answered atomic.Int64
	left.Store(int64(cmp.Or(visits, 400)))
	var mob sync.WaitGroup
	for range atATime {
		mob.Go(func() {
			maker := &redistest.Maker{R: rand.New(rand.NewPCG(rand.Uint64(), 0)), Base: time.Now().Unix()}
			for n := left.Add(-1); n >= 0 && !t.Failed(); n = left.Add(-1) {
				if n%400 == 200 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					_ = nodes[0].TransferLeader(ctx, "") // the one before may not be over
					cancel()
				}
				r := &rowdy{Maker: maker, server: servers[maker.R.IntN(len(servers))]}
				if err := r.visit(); err != nil && !hungUp(err) {
					t.Errorf("%v, after\n%s\nwith %s", err, strings.Join(r.said[max(len(r.said)-60, 0):], "\n"), keptFor(r.server))
				}
				answered.Add(r.answered)
			}
		})
	}
	mob.Wait()
	t.Logf("%d commands were answered", answered.Load())
	if answered.Load() == 0 {
		t.Error("nobody was served")
	}
	for i, srv := range servers {
		defer func() { t.Logf("server %d has %s", i, cmp.Or(keptFor(srv), "nothing")) }()
		waitFor(t, "a server to forget its clients", func() bool { return keptFor(srv) == "" })
	}
}

// keptFor names what a server has for clients.
func keptFor(s *Server) string {
	var kept []string
	count := func(what string, n int) {
		if n != 0 {
			kept = append(kept, fmt.Sprint(n, " ", what))
		}
	}
	under := func(mu sync.Locker, fn func()) {
		mu.Lock()
		defer mu.Unlock()
		fn()
	}
	count("sessions", len(s.connected()))
	for what, n := range map[string]*atomic.Int64{
		"clients": &s.stats.Clients, "blocked": &s.stats.Blocked, "held back": &s.stats.HeldBack,
		"bytes in outboxes": &s.backlog.bytes, "bytes of names": &s.backlog.names, "who share the memory": &s.backlog.clients,
		"long batches": &s.batches.open, "on the crowd's scale": &s.crowd.weight,
	} {
		count(what, int(n.Load()))
	}
	for name, g := range map[string]*gate{"gate": s.gate, "exit": s.exit, "gate of labour": s.labour, "gate of bulk": s.bulk} {
		under(&g.mu, func() {
			count("taken at the "+name, g.taken)
			count("claims at the "+name, len(g.coming)+len(g.waiting))
		})
	}
	under(&s.hub.mu, func() { count("keys that are waited for", len(s.hub.byKey)+len(s.hub.queues)) })
	under(&s.pubsub.mu, func() {
		for _, names := range s.pubsub.byName {
			count("channels", len(names))
		}
		count("patterns", len(s.pubsub.patterns.under))
	})
	under(&s.tracking.mu, func() {
		count("trackers", len(s.tracking.trackers))
		count("tracked keys", len(s.tracking.keys.byName)+s.tracking.keys.items)
		count("bytes of tracked keys", s.tracking.keys.bytes)
		count("tracked prefixes", len(s.tracking.prefixes.under))
		count("keys that trackers are to be told of", s.tracking.waits)
	})
	count("monitors", int(s.monitors.count.Load()))
	return strings.Join(kept, ", ")
}

// What a rowdy says besides redistest.Templates, and in their form. ID is a client of the same server, LONG a long value, LIMITS those of output buffers.
var (
	mobHabits = []string{
		"HELLO 2|3", "HELLO 3 AUTH guest secret", "AUTH guest|default secret", "RESET", "CLIENT SETNAME $c", "CLIENT NO-EVICT ON|OFF", "READONLY", "READWRITE",
		"CLIENT REPLY SKIP", "MULTI", "EXEC", "EXEC", "DISCARD", "WATCH { $A }", "UNWATCH", "MONITOR", "WAIT 1 1",
		"SUBSCRIBE { $g }", "PSUBSCRIBE *|g*|__key*", "SSUBSCRIBE $g", "SUBSCRIBE __redis__:invalidate", "UNSUBSCRIBE [ $g ]", "PUNSUBSCRIBE", "SUNSUBSCRIBE",
		"CLIENT TRACKING ON [ OPTIN|OPTOUT ] [ NOLOOP ] [ REDIRECT ID ]", "CLIENT TRACKING ON BCAST [ PREFIX s|list|zset ] [ NOLOOP ]", "CLIENT TRACKING ON", "CLIENT TRACKING OFF", "CLIENT CACHING YES|NO",
	}
	mobDeeds = []string{
		"PUBLISH $g $V", "PUBLISH $g LONG", "SPUBLISH $g $V", "SET $K LONG", "RPUSH $l LONG", "XADD $Q MAXLEN 20 * f LONG", "MGET { $K } { $K }", "PEXPIRE $A 1|5|20", "HPEXPIRE $H 1|20 FIELDS 1 $M",
		"XREAD BLOCK 1|20 STREAMS $Q $", "XREADGROUP GROUP $g $c BLOCK 1|20 STREAMS $Q >",
		"CLIENT LIST", "CLIENT INFO", "CLIENT TRACKINGINFO", "INFO [ everything ]", "MEMORY STATS", "MEMORY USAGE $A", "PUBSUB CHANNELS|NUMPAT", "SLOWLOG GET|RESET", "LATENCY HISTOGRAM|LATEST|RESET", "ACL LOG [ RESET ]", "ACL LIST",
	}
	mobMischief = []string{
		"CLIENT KILL ID ID", "CLIENT UNBLOCK ID [ ERROR ]", "CLIENT UNBLOCK ID", "CLIENT PAUSE 10 WRITE|ALL", "CLIENT UNPAUSE", "CONFIG RESETSTAT", "QUIT",
		"CONFIG SET notify-keyspace-events KEA|Kl|g", "CONFIG SET tracking-table-max-keys 3|1000", "CONFIG SET slowlog-log-slower-than 0|10000", "CONFIG SET maxmemory-clients 1mb|4mb|64mb", "CONFIG SET timeout 0|1", "CONFIG SET client-output-buffer-limit LIMITS",
		"ACL SETUSER guest on >secret allkeys allchannels +@all", "ACL SETUSER guest resetchannels|resetkeys|-@write|off", "ACL DELUSER guest",
	}
	mobLastWords = []string{"BLPOP $l never 0", "BZPOPMIN never 0", "BLMOVE never $l LEFT LEFT 0", "XREAD BLOCK 0 STREAMS never $", "XREADGROUP GROUP $g $c BLOCK 0 STREAMS $Q >", "CLIENT REPLY OFF", "MULTI", "PING"}
)

// rowdy is one connection of the mob.
type rowdy struct {
	*redistest.Maker
	server   *Server
	conn     net.Conn
	said     []string
	answered int64
}

// visit connects, has some batches answered, and leaves.
func (r *rowdy) visit() error {
	socket, err := net.DialTCP("tcp", nil, r.server.Addr().(*net.TCPAddr))
	if err != nil {
		return err
	}
	defer socket.Close()
	if r.conn = socket; r.server.config.TLS != nil {
		r.conn = tls.Client(socket, &tls.Config{InsecureSkipVerify: true})
	}
	replies := bufio.NewReader(r.conn)
	for round := range r.R.IntN(30) {
		if err := r.ask(replies, round); err != nil {
			return err
		}
	}
	r.leave(socket)
	return nil
}

// leave sends what nobody will read the answers to, and goes within a moment.
func (r *rowdy) leave(socket *net.TCPConn) {
	moment := time.Duration(r.R.IntN(100)) * time.Millisecond
	_ = socket.SetDeadline(time.Now().Add(moment))
	if r.R.IntN(8) == 0 { // he stays, and his replies pile up
		_ = socket.SetReadBuffer(4 << 10)
		_, _ = io.WriteString(r.conn, strings.Repeat(r.command(mobDeeds), 100))
		time.Sleep(moment)
		return
	}
	last, behind := r.batch()+r.command(mobLastWords), r.batch()
	last += behind[:min(len(behind), maxReadBuffer/4)] // who waits is not seen to go behind more than is read
	if r.R.IntN(2) == 0 {
		last = last[:r.R.IntN(len(last))]
	}
	_, _ = io.WriteString(r.conn, last)
	switch r.R.IntN(4) {
	case 0:
		_ = socket.SetLinger(0) // a reset
	case 1:
		_ = socket.CloseWrite()
		fallthrough
	case 2:
		_, _ = io.Copy(io.Discard, r.conn)
	}
}

// mobPatience is for how long a rowdy may hear nothing. A whole batch has no limit: the servers have so little
// memory that each of its writes may stand in line at the exit, behind the rest of the mob. Who hangs and is
// sent the messages of others is found when these have left.
const mobPatience = 2 * time.Minute

// ask sends a batch and reads up to the answer to a PING behind it.
func (r *rowdy) ask(replies *bufio.Reader, round int) error {
	before, word := len(r.said), fmt.Sprint("round ", round)
	// The first DISCARD may be the one that is not answered; a PING would be queued without them.
	text := r.batch() + frame("DISCARD") + frame("DISCARD") + frame("PING", word)
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() { _, _ = io.WriteString(r.conn, text) }) // the reader hears of it, too
	for last := "nothing"; ; {
		_ = r.conn.SetDeadline(time.Now().Add(mobPatience))
		reply, err := readReply(replies)
		if err != nil {
			_ = r.conn.SetDeadline(time.Now())
			return fmt.Errorf("%w, having read %.100s", err, last)
		}
		last = reply
		if reply == strconv.Quote(word) || reply == fmt.Sprintf("[%q %q]", "pong", word) {
			r.answered += int64(len(r.said) - before)
			return nil
		}
	}
}

// batch is one command, a few, or a long pipeline.
func (r *rowdy) batch() string {
	var b strings.Builder
	switch r.R.IntN(40) {
	case 0: // bulk
		return strings.Repeat(r.command([]string{"SET $K $V", "INCR n", "GET $K", "PUBLISH $g $V", "LPOP $l"}), r.R.IntN(2*maxBatch))
	case 1, 2, 3, 4:
		return frame("MULTI") + r.command(redistest.Templates) + r.command(redistest.Templates) + frame("EXEC")
	}
	for range 1 + r.R.IntN([]int{1, 1, 1, 4, 4, 4, 30, 200}[r.R.IntN(8)]) {
		switch n := r.R.IntN(200); {
		case n == 0:
			b.WriteString(r.command(mobMischief))
		case n < 8:
			b.WriteString(r.command(mobHabits))
		case n < 30:
			b.WriteString(r.command(mobDeeds))
		default:
			b.WriteString(r.command(redistest.Templates))
		}
	}
	return b.String()
}

func (r *rowdy) command(templates []string) string {
	template := r.Pick(templates...)
	// A spoiled one might wait for ever, or make a user who may not PING.
	r.Careful = slices.ContainsFunc([]string{"$t", "BLOCK", "WAIT", "SETUSER"}, func(word string) bool { return strings.Contains(template, word) })
	args := r.Command(strings.ReplaceAll(template, "$t", "0.001|0.02"))
	r.said = append(r.said, fmt.Sprintf("%.40q", args))
	for i, arg := range args {
		switch {
		case arg == "LONG":
			args[i] = strings.Repeat("x", r.R.IntN(1+r.R.IntN(300_000)))
		case arg == "LIMITS":
			args[i] = r.Pick("normal 0 0 0 pubsub 1mb 0 0", "normal 256kb 0 0 pubsub 64kb 1 1")
		case arg == "ID" && !strings.EqualFold(args[i-1], "KILL"):
			args[i] = strconv.FormatInt(r.server.lastID.Load()-r.R.Int64N(16), 10)
		}
	}
	return frame(args...)
}

// hungUp says whether the server has ended the connection, for which the mob gives it many reasons.
func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}
