package resp

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

const (
	// aclPrefix begins the keys of users, each a string with its rules, in
	// database 0.
	aclPrefix = "secret:acl:"
	// aclChanges is a stream with an entry for each change, which tells all
	// nodes to look, and at whom.
	aclChanges = "secret:acl-changes"
	// aclRetry is after what time users that could not be read are read again.
	aclRetry = 100 * time.Millisecond
)

// acl knows the users, as this node's state has them.
type acl struct {
	users atomic.Pointer[map[string]*aclUser]
	stale chan struct{} // capacity 1: the state may have changed
	log   aclLog
	// unread is why the users could not be read when that was tried last, as in quarantine. No client is let in
	// meanwhile: they may be others by now, or not known at all.
	unread atomic.Pointer[command.Error]

	doubted  atomic.Bool   // acl_doubt.go
	caughtUp chan struct{} // capacity 1: the doubt may end

	loading sync.Mutex
	texts   userTexts   // what users was made of
	adrift  atomic.Bool // the state may be of another history than texts, as after a restore: all are to be read

	mu       sync.Mutex
	failures map[guesser]*rate.Limiter
	guests   map[guesser]struct{} // who has logged in
}

// guesser is who gives wrong passwords: a host, for one user. Others behind the same
// proxy, and other users, are not held up with it. But those for whom nobody has logged
// in from there yet are one more guesser together, with a higher limit: else one could
// try a password with any number of names.
type guesser struct {
	host, user string
	strangers  bool
}

func newACL() *acl {
	return &acl{stale: make(chan struct{}, 1), caughtUp: make(chan struct{}, 1),
		failures: map[guesser]*rate.Limiter{}, guests: map[guesser]struct{}{}}
}

// user gives nil if there is none of that name.
func (s *Server) user(name string) *aclUser { return (*s.acl.users.Load())[name] }

// changed is told of each change of the state.
func (s *Server) changed(touched []string) {
	s.hub.touched(touched)
	if touched == nil {
		s.acl.adrift.Store(true)
	}
	if touched == nil || slices.Contains(touched, aclChanges) {
		nudge(s.acl.stale)
	}
}

// followACL reads the users again whenever they may have changed.
func (s *Server) followACL() {
	for {
		var again <-chan time.Time
		if s.acl.unread.Load() != nil {
			again = time.After(aclRetry)
		}
		select {
		case <-s.acl.stale:
		case <-again:
		case <-s.acl.caughtUp:
			_ = s.endDoubt() // which is asked for again
			continue
		case <-s.stop:
			return
		}
		s.loadACL(nil)
	}
}

// loadACL reads the users and lets connections feel what changed. self is the
// session that does it, which is not cut off before it has its reply.
func (s *Server) loadACL(self *session) {
	a := s.acl
	a.loading.Lock()
	defer a.loading.Unlock()
	if a.adrift.Swap(false) {
		a.texts.change = keyspace.StreamID{}
	}
	texts, err := s.readTexts(a.texts)
	if err != nil {
		if a.unread.Swap(storeError(err, command.ErrUnconfirmed)) == nil {
			s.log.Error("no RESP client is let in until the ACL users can be read", "err", err)
			nudge(a.stale) // followACL may not be who has tried
		}
		return
	}
	old := a.users.Load()
	users := make(map[string]*aclUser, len(texts.rules)+1)
	for name, text := range texts.rules {
		if before, ok := a.texts.rules[name]; ok && before == text && old != nil {
			users[name] = (*old)[name]
		} else {
			users[name] = parseACLUser(s.catalog, name, text)
		}
	}
	if users[defaultUser] == nil {
		users[defaultUser] = s.implied
	}
	if text, defined := texts.rules[defaultUser]; defined && text != a.texts.rules[defaultUser] {
		s.comparePassword(users[defaultUser])
	}
	a.texts = texts
	a.users.Store(&users)
	a.unread.Store(nil)
	for _, c := range s.connected() {
		c.followUser(users, c == self)
	}
}

// comparePassword tells the operator when the password of the configuration is not
// that of default, which somebody has defined for the whole group.
func (s *Server) comparePassword(u *aclUser) {
	password := s.config.Password
	if password == "" || !u.nopass && u.accepts([]byte(password)) {
		return
	}
	s.log.Warn("the password for RESP clients in this node's configuration has no effect: ACL SETUSER has defined the user default otherwise, for the whole group; parlor acl reset-default takes that back",
		"on", u.on, "nopass", u.nopass)
}

func aclKey(name string) []byte { return append([]byte(aclPrefix), name...) }

// followUser puts the new definition of the session's user in force. Who is
// deleted or disabled loses the connection; so does whose user was doubted, who waits,
// unless everything is allowed, and who listens to what is no longer allowed.
func (s *session) followUser(users map[string]*aclUser, self bool) {
	before := s.user.Load()
	if before == nil || users[before.name] == before {
		return
	}
	now := users[before.name]
	if now != nil && now.on && !s.server.acl.doubted.Load() {
		// First the user, then what it hears and whether it waits: a subscription or
		// a wait that is under way is seen here or looks at the user once more (see
		// listen and await).
		if !s.user.CompareAndSwap(before, now) || (now.free || s.unblock.Load() == nil) && s.mayHear(now) {
			return
		}
	}
	if s.expelled.Swap(true) {
		return
	}
	s.server.stats.Killed.Add(1)
	switch {
	case self:
		s.end()
	case s.changing.Load(): // it is about to get the reply to what it did to itself
		s.guard.stopReading()
	default:
		s.guard.kill()
	}
}

// mayHear says whether a user may hear all that the connection listens to.
func (s *session) mayHear(u *aclUser) bool {
	c := s.hears.Load()
	return c == nil || u.free || s.server.pubsub.hearsOnly(c, u.mayListen)
}

// trusts says whether a user may come in from where the client is: default
// needs a password beyond this machine.
func (s *Server) trusts(u *aclUser, addr net.Addr) bool {
	return u.name != defaultUser || !u.nopass || s.loopback || isLocal(addr)
}

// hasPasswords says whether anybody can log in from elsewhere.
func (s *Server) hasPasswords() bool {
	for _, u := range *s.acl.users.Load() {
		if u.on && (len(u.hashes) > 0 || u.nopass && u.name != defaultUser) {
			return true
		}
	}
	return false
}

// enter makes the connection the default user's, if no password is asked for.
func (s *session) enter() {
	if s.become(defaultUser, func(u *aclUser) bool { return u.on && u.nopass }) {
		return
	}
	if s.authenticated() { // what was answered must not count as a stranger's
		s.pushReplies()
		_ = s.guard.out.awaitRoom(1)
	}
	s.user.Store(nil)
	s.guard.setAuthenticated(false)
}

// become makes the connection a user's, if accepts lets it in by the present definition, which may be nil.
// The session must be among the clients: a change is then seen here, or sees the session.
func (s *session) become(name string, accepts func(*aclUser) bool) bool {
	for {
		u := s.server.user(name)
		if !accepts(u) || !s.server.trusts(u, s.guard.RemoteAddr()) {
			return false
		}
		s.user.Store(u)
		if s.server.user(name) == u {
			s.guard.setAuthenticated(true)
			return true
		}
		s.user.Store(nil)
		s.guard.setAuthenticated(false)
	}
}

// logIn takes the same time and gives the same answer whether the user or the
// password is wrong. Where many failed from the same address, for the same user or for
// strangers, the next try waits.
func (s *session) logIn(name, password []byte) error {
	shown := string(cut(name, maxQuoted))
	try := newLoginTry(s.server.acl.limiters(s.guard.RemoteAddr(), name))
	if delay := try.delay(); delay > 0 {
		s.server.log.Warn("a RESP client has to wait before it may log in: there were too many wrong passwords from its address", "addr", s.addr, "user", shown, "wait", delay)
		s.server.pause(delay)
	}
	if s.become(string(name), func(u *aclUser) bool { return u.accepts(password) }) {
		try.right()
		s.server.acl.greet(s.guard.RemoteAddr(), name)
		return nil
	}
	s.server.stats.AuthFailures.Add(1)
	s.server.log.Warn("a RESP client gave a wrong user or password", "addr", s.addr, "user", shown)
	s.server.acl.log.add(s, "auth", "AUTH", shown)
	return errWrongPass
}

// Failed logins as one user from one address: so many at once, then so many a second.
// And as all users together who have not logged in from there yet.
const (
	loginBurst    = 20
	loginRate     = 5
	strangerBurst = 200
	strangerRate  = 50
	maxLoginDelay = 10 * time.Second
	maxGuessers   = 10_000 // that are remembered
)

// loginTry counts as a wrong password until it has turned out right: else all that
// come at the same time would be tried at once.
type loginTry struct {
	at      time.Time
	counted []*rate.Reservation
}

func newLoginTry(limits []*rate.Limiter) loginTry {
	t := loginTry{at: time.Now()}
	for _, l := range limits {
		t.counted = append(t.counted, l.ReserveN(t.at, 1))
	}
	return t
}

// delay is for how long it has to wait.
func (t *loginTry) delay() (longest time.Duration) {
	for _, r := range t.counted {
		longest = max(longest, r.DelayFrom(t.at))
	}
	return min(longest, maxLoginDelay)
}

func (t *loginTry) right() {
	for _, r := range t.counted {
		r.CancelAt(t.at)
	}
}

func newGuesser(addr net.Addr, user []byte) guesser {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		host = addr.String()
	}
	return guesser{host: host, user: string(cut(user, maxUserName))}
}

// limiters gives what a wrong password counts for: the user from that address, and the
// strangers from there if he is one.
func (a *acl) limiters(addr net.Addr, user []byte) []*rate.Limiter {
	who := newGuesser(addr, user)
	a.mu.Lock()
	defer a.mu.Unlock()
	limits := []*rate.Limiter{a.limiter(who, loginRate, loginBurst)}
	if _, known := a.guests[who]; !known {
		limits = append(limits, a.limiter(guesser{host: who.host, strangers: true}, strangerRate, strangerBurst))
	}
	return limits
}

// limiter is called with mu.
func (a *acl) limiter(who guesser, perSecond rate.Limit, burst int) *rate.Limiter {
	l := a.failures[who]
	if l == nil {
		if len(a.failures) >= maxGuessers {
			a.forgetGuessers()
		}
		l = rate.NewLimiter(perSecond, burst)
		a.failures[who] = l
	}
	return l
}

// forgetGuessers makes room. Those who have failed much of late are the last to be
// forgotten: else one could begin anew by trying many names once.
func (a *acl) forgetGuessers() {
	for who, l := range a.failures {
		if l.Tokens() > float64(l.Burst()/2) {
			delete(a.failures, who)
		}
	}
	if len(a.failures) >= maxGuessers {
		clear(a.failures)
	}
}

// greet notes that a user has logged in from an address, where he is no stranger from
// then on.
func (a *acl) greet(addr net.Addr, user []byte) {
	who := newGuesser(addr, user)
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.guests) >= maxGuessers {
		clear(a.guests)
	}
	a.guests[who] = struct{}{}
}

// permit says why the session's user may not make a call, or nil, and notes
// it.
func (s *session) permit(e *entry, args [][]byte) error {
	u := s.user.Load()
	s.judged = u
	if s.expelled.Load() {
		return errNoAuth
	}
	if u == nil || u.free {
		return nil
	}
	d := u.check(e, args)
	if d == nil {
		return nil
	}
	s.server.acl.log.add(s, d.reason, d.object, u.name)
	return d.err
}

// permitQueue looks again at what was queued: rights may have changed.
func (s *session) permitQueue(queue []item) error {
	for i := range queue {
		if err := s.permit(queue[i].entry, queue[i].args); err != nil {
			return command.Errorf("NOPERM", "ACLs rules changed between the moment the transaction was accumulated and the EXEC call. "+
				"Nothing was carried out for the following reason: "+err.Error())
		}
	}
	return nil
}

// userName is who the connection is, from any goroutine.
func (s *session) userName() string {
	if u := s.user.Load(); u != nil {
		return u.name
	}
	return defaultUser
}
