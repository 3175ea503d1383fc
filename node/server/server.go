package server

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/parlorchat/parlor/api"
	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/crowd"
	"github.com/parlorchat/parlor/node"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/resp"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/web"
)

// How long the steps of stopping may take. Together they stay below the
// minute and a half that service managers grant.
const (
	drainTime = 10 * time.Second
	closeTime = 10 * time.Second
)

// server is a running member with its front doors.
type server struct {
	o        Options
	log      *slog.Logger
	metrics  *metrics.Set
	member   *node.Node
	http     *api.Server
	resp     *resp.Server
	failed   chan error // a front door that cannot go on
	room     room
	seeded   atomic.Bool
	epoch    atomic.Value // the string that INFO has last read
	draining draining

	keys       []*keyPair // of the doors that speak TLS
	handshakes *crowd.Handshakes
}

// Run serves until ctx ends, then stops in good order. The data folder must be
// that of a member: see Form and Join.
func Run(ctx context.Context, o Options) error {
	o, err := o.withAddresses()
	if err != nil {
		return err
	}
	if err := o.checkListening(); err != nil {
		return err
	}
	metrics.ExposeMetadata(true) // the types of metrics, which Prometheus' tools want
	s := &server{o: o, log: o.Log, metrics: metrics.NewSet(), failed: make(chan error, 2), room: newRoom(mostFiles())}
	s.handshakes = newHandshakes(s.metrics)

	// An address in use is found before anything is begun. But the front doors stay shut
	// while the data is opened, which may take minutes: a client that is refused tries
	// another member, one that is let in waits here.
	doors, err := s.listen()
	if err != nil {
		return err
	}
	doors.close()
	if err := s.open(ctx); err != nil {
		if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			s.log.Info("stopping before the start is done")
			return nil
		}
		return err
	}
	s.warnOfFileSystems()
	return s.run(ctx)
}

// doors are where browsers and Redis clients come in.
type doors struct {
	http, resp net.Listener
	respTLS    *crowd.TLS // which the RESP server puts on by itself; nil: none
}

func (d doors) close() { _, _ = d.http.Close(), d.resp.Close() }

// listen opens the front doors. Nobody is served yet.
func (s *server) listen() (doors, error) {
	httpDoor, err := net.Listen("tcp", s.o.HTTP)
	if err != nil {
		return doors{}, fmt.Errorf("listening for HTTP: %w", explainPort(err))
	}
	respDoor, err := net.Listen("tcp", s.o.RESP)
	if err != nil {
		_ = httpDoor.Close()
		return doors{}, fmt.Errorf("listening for RESP: %w", explainPort(err))
	}
	return doors{http: httpDoor, resp: respDoor}, nil
}

// guard puts limits and TLS before the doors.
func (s *server) guard(bare doors, pacer *crowd.Pacer) (doors, error) {
	d, files := boundBuffers(bare), s.o.doorFiles()
	https, err := s.secure(files[0], "http/1.1")
	if err == nil {
		d.respTLS, err = s.secure(files[1])
	}
	if err != nil {
		return doors{}, &fault.Error{Code: fault.Invalid, Message: err.Error()}
	}
	d.http = pacedDoor{s.keepRoom(d.http, files[0]), pacer}
	if https != nil {
		d.http = newHTTPSDoor(d.http, https)
	}
	return d, nil
}

// keepRoom has no more browsers come in than there is room for. They hear why,
// unless TLS comes first.
func (s *server) keepRoom(ln net.Listener, f doorFiles) net.Listener {
	refusal := api.Crowded()
	if f.cert != "" || f.key != "" {
		refusal = ""
	}
	return newDoor(ln, s.room.atMost(s.o.MostBrowsers), refusal, s.metrics.NewCounter("parlor_http_connections_refused_total"), s.log)
}

// open takes the data folder and makes the parts.
func (s *server) open(ctx context.Context) error {
	opts := s.o.memberOptions(Table())
	opts.Metrics = s.metrics
	s.metrics.RegisterMetricsWriter(s.logMetrics)
	opts.Admin = s.adminHandlers()
	opts.Reading = s.reading(ctx)
	opts.Resume = core.SystemResume{}.Args()
	opts.Tick = func(limit int64) command.Args { return core.SystemTick{Limit: int(limit)}.Args() }
	opts.TickSweeps = tickLimit
	opts.Due = s.due
	opts.Drained = s.drained
	var err error
	if s.member, err = node.Open(opts); err != nil {
		return err
	}
	return nil
}

// progressEvery is how often a long start says how far it is.
const progressEvery = 10 * time.Second

// reading follows a start that reads all of the table, and ends it with ctx.
func (s *server) reading(ctx context.Context) func(read, size int64) error {
	var said time.Time
	return func(read, size int64) error {
		if time.Since(said) >= progressEvery {
			said = time.Now()
			doing := fmt.Sprintf("reading the table after a crash: %s of at most %s", folder.SizeText(read), folder.SizeText(size))
			s.log.Info("starting", "doing", doing)
			if s.o.Starting != nil {
				s.o.Starting(doing)
			}
		}
		return ctx.Err()
	}
}

// due says whether a tick would do something now.
func (s *server) due(tx *keyspace.Tx) bool {
	due, err := core.Due(tx, tx.Now())
	if err != nil {
		s.log.Error("looking for what is due", "err", err)
	}
	return due
}

// tickLimit bounds what one tick does, so that it holds nobody up; what is
// left is done by the next one. The first one of a second, which alone purges, has up to a tenth of it.
const tickLimit = 1000

// run starts the parts, waits for the end, and stops them.
func (s *server) run(ctx context.Context) (err error) {
	// Last, after nobody uses it any more: hand over the leadership, write a
	// checkpoint, close the files.
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTime)
		defer cancel()
		err = errors.Join(err, s.member.Close(closing))
	}()

	bare, err := s.listen()
	if err != nil {
		return err
	}
	defer bare.close()
	pacer, err := crowd.NewPacer()
	if err != nil {
		return err
	}
	defer pacer.Close()
	doors, err := s.guard(bare, pacer)
	if err != nil {
		return err
	}
	s.member.Announce(s.o.publicURL(doors.http.Addr().String()), doors.resp.Addr().String())

	// The pipelines run wherever the leader is.
	s.runPipelines()

	if err := s.member.Start(ctx); err != nil {
		return err
	}

	// From here on the doors answer. Until there is a leader and this member
	// has caught up, /readyz says no, and writes wait for a while.
	if err := s.openHTTP(doors.http); err != nil {
		return err
	}
	defer s.shut("HTTP", s.http.Shutdown)
	if err := s.openRESP(doors.resp, doors.respTLS); err != nil {
		return err
	}
	defer s.shut("RESP", s.resp.Close)
	watching, done := context.WithCancel(ctx)
	defer done()
	s.watchKeys(watching)
	if s.o.Serving != nil {
		s.o.Serving(s.member.Alive)
	}

	if err := s.ready(ctx, doors); err != nil && ctx.Err() == nil {
		return err
	}
	select {
	case <-ctx.Done():
		// In good order: sockets are told to go to another member, running
		// calls end; the deferred steps do it from the last to the first.
		s.log.Info("stopping")
		return nil
	case err := <-s.failed:
		return err
	}
}

// watchKeys looks after the certificates of the doors until ctx ends.
func (s *server) watchKeys(ctx context.Context) {
	for _, p := range s.keys {
		go p.watch(ctx)
	}
	go func() {
		for {
			select {
			case <-s.o.Reload:
				for _, p := range s.keys {
					p.reload()
				}
				s.log.Info("read the certificates again", "doors", len(s.keys))
			case <-ctx.Done():
				return
			}
		}
	}()
}

// ready waits until the member is one, and does what is to be done once.
func (s *server) ready(ctx context.Context, d doors) error {
	if err := s.member.WaitReady(ctx); err != nil {
		return fmt.Errorf("waiting for a leader: %w", err)
	}
	if err := s.seed(ctx); err != nil {
		return err
	}
	s.seeded.Store(true)
	httpAddr, respAddr := d.http.Addr().String(), d.resp.Addr().String()
	s.log.Info("ready", "http", httpAddr, "resp", respAddr, "cluster", s.member.Cluster())
	if s.o.Ready != nil {
		s.o.Ready(httpAddr, respAddr, s.setupToken())
	}
	return nil
}

// setupToken gives what lets the first administrator in, empty once he is, or if
// the group was formed elsewhere.
func (s *server) setupToken() string {
	token, err := node.SetupToken(s.o.Dir)
	if token == "" && err == nil {
		return ""
	}
	sum := sha256.Sum256([]byte(token))
	pending := false
	err = errors.Join(err, s.member.View(func(tx *keyspace.Tx) error {
		hash, err := core.SetupSHA256(tx)
		pending = hash == hex.EncodeToString(sum[:])
		return err
	}))
	if err == nil && !pending {
		token, err = "", node.ForgetSetupToken(s.o.Dir)
	}
	if err != nil {
		s.log.Warn("looking whether the site has been set up", "err", err)
	}
	return token
}

func (s *server) openHTTP(door net.Listener) error {
	files, err := web.New()
	if err != nil {
		return err
	}
	config := api.Config{
		Node: s.member, Files: files, Log: s.log, Metrics: s.metrics, Version: s.o.Version,
		Demo: s.o.Demo, Hosts: s.hosts, TrustedProxies: s.o.TrustedProxies, Ready: s.unready,
		Stale: s.member.Stale, Leads: s.member.IsLeader, Alive: s.member.Alive, Warnings: s.warnings,
	}
	if s.o.NoRateLimits {
		config.Limits = &api.Limits{}
	}
	if s.http, err = api.New(config); err != nil {
		return err
	}
	s.followDrain()
	go func() { s.report(s.http.Serve(door)) }()
	return nil
}

// unready says at once why this member cannot be used now, if it knows.
func (s *server) unready() error {
	if s.member.Leader() == "" {
		return errors.New("no leader is known")
	}
	if s.member.Quarantined() != nil {
		return errors.New("this node is in quarantine: its state differs from the group's")
	}
	if s.member.Unlinked() != nil {
		return errors.New("a file of this node is gone: do not stop it before you have read its log")
	}
	if !s.seeded.Load() {
		return errors.New("this node is starting")
	}
	return nil
}

// warnings are what is wrong although this member can be used: while a node is
// short of room, what makes none is refused everywhere, so another node is no
// better.
func (s *server) warnings() (list []string) {
	for _, a := range s.member.Alarms() {
		list = append(list, fmt.Sprintf("since %s only what makes room is stored, for node %.8s is short of it: see parlor status", a.Since.Format(time.RFC3339), a.Member))
	}
	if by := s.heldUp(); by != "" {
		list = append(list, by)
	}
	return list
}

func (s *server) openRESP(door net.Listener, secure *crowd.TLS) error {
	config := resp.Config{
		Addr: s.o.RESP, Password: s.o.RESPPassword, Version: s.o.Version, Status: s.respStatus, Others: s.member.Neighbours, HeldUp: s.heldUp, Debug: s.o.RESPDebug,
		TLS: secure, Crowded: s.room.crowded, ClientMemory: s.o.RESPMemory, Pipelining: s.o.Pipelining,
	}
	for _, notice := range config.Notices() {
		s.log.Warn(notice)
	}
	s.resp = resp.NewOn(door, config, s.member, s.log)
	s.metrics.RegisterMetricsWriter(s.respMetrics)
	go func() { s.report(s.resp.Serve()) }()
	if err := s.resp.Configure(s.o.RESPSettings...); err != nil {
		closing, cancel := context.WithTimeout(context.Background(), closeTime)
		defer cancel()
		return &fault.Error{Code: fault.Invalid, Message: errors.Join(fmt.Errorf("--resp-set: %w", err), s.resp.Close(closing)).Error()}
	}
	return nil
}

// report makes the member stop if a front door failed.
func (s *server) report(err error) {
	if err != nil {
		s.failed <- err
	}
}

// shut closes a front door; what does not end in time is cut off.
func (s *server) shut(name string, stop func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	if err := stop(ctx); err != nil {
		s.log.Warn("a front door did not close in good order", "door", name, "err", err)
	}
}

// explainPort says what lets a program that is not root's have a low port.
func explainPort(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w: ports below 1024 take a right that parlor.service gives; without it, sudo setcap cap_net_bind_service=+ep on the program", err)
	}
	return err
}
