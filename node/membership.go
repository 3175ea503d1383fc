package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/storage/command"
)

// Who belongs to the group is the raft configuration. What people want to know
// of members is beside it in the keyspace: system:members, hash, node id to a
// JSON document; and three hashes of marks, node id to the time:
// system:removed (an id that was taken out never comes back), system:learners
// (has no vote because an operator said so), system:draining (an operator
// wants nobody to use it).
const (
	membersKey  = "system:members"
	removedKey  = "system:removed"
	learnersKey = "system:learners"
	drainingKey = "system:draining"
	alarmsKey   = "system:alarms"

	promoteLag    = 250 // entries that a new member may be behind to get a vote
	changeTimeout = 10 * time.Second
	askTimeout    = time.Second
)

// Calls between members.
const (
	callReadIndex = "read-index" // of versions that do not know the next one
	callReadPoint = "read-point"
	callTime      = "time"
	callAnnounce  = "announce"
	callState     = "state"
	callOperate   = "operate"
	callBroadcast = "broadcast"
	callRelay     = "relay"
	callCert      = "cert"
	callRenew     = "cert-renew"
	callRotate    = "ca-rotate"
)

// memberInfo is a member's document in system:members.
type memberInfo struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Cluster string `json:"cluster"` // address of the cluster port
	HTTP    string `json:"http,omitempty"`
	RESP    string `json:"resp,omitempty"`
	Version string `json:"version,omitempty"`
	// Levels is the feature levels that its program supports; zero: one from
	// before there were any.
	Levels command.LevelRange `json:"levels,omitzero"`
	Boot   uint64             `json:"boot,omitempty"`   // number of its start; 0: its program does not tell
	Memory uint64             `json:"memory,omitempty"` // bytes that it may have; 0: not known
}

// announcement is what a member says of itself.
type announcement struct {
	memberInfo
	Starts []uint64 `json:"starts,omitempty"` // see starts.go
	Index  uint64   `json:"index,omitempty"`  // log index that its state is as of
}

func (n *Node) self() memberInfo {
	n.selfMu.Lock()
	defer n.selfMu.Unlock()
	return memberInfo{ID: n.id.NodeID, Name: n.opt.Name, Cluster: n.id.Cluster, HTTP: n.opt.HTTP, RESP: n.opt.RESP, Version: n.opt.Version, Levels: n.levels(), Boot: n.pending.boot, Memory: n.opt.memory}
}

// Announce tells the group at which addresses this member serves HTTP and
// RESP clients; empty ones stay as they are. It returns at once.
func (n *Node) Announce(http, resp string) {
	n.selfMu.Lock()
	if http != "" {
		n.opt.HTTP = http
	}
	if resp != "" {
		n.opt.RESP = resp
	}
	n.selfMu.Unlock()
	n.announceAgain()
}

func (n *Node) announceAgain() {
	select {
	case n.announce <- struct{}{}:
	default:
	}
}

func errRemoved(id string) error {
	return fault.New(fault.Removed, "member "+id+" was removed from the group; use an empty data folder to join again")
}

type announceAnswer struct {
	Recorded bool              `json:"recorded"`          // the one who answers leads, and the group knows us now
	Members  map[string]string `json:"members,omitempty"` // where the one who answers knows members to be, if he does not lead
}

// maxAnnouncePause is between two attempts to be known to the group, after some
// that have failed.
const maxAnnouncePause = 2 * time.Second

// announcing makes the group know this member and its addresses: at the start
// and whenever one changes. Everybody is told, so that members find each other
// at new addresses even while there is no leader; the leader writes it down.
func (n *Node) announcing(ctx context.Context) {
	if n.waitIntroduced(ctx) != nil {
		return
	}
	pause := 50 * time.Millisecond
	told := "" // why the group does not take this member in
	heardOf := map[contact]bool{}
	for {
		recorded, err := n.announceOnce(ctx, heardOf)
		switch e := (*fault.Error)(nil); {
		case !errors.As(err, &e):
		case e.Code == fault.Removed:
			n.log.Error("this member was removed from the group: stop it, and have its machine join again after parlor reset, if that is wanted", "member", n.id.NodeID)
			n.expelled.Store(true)
			return
		case e.Code == fault.Copied:
			n.deny(e)
			return
		case e.Code == fault.Newer || e.Code == fault.Older:
			n.opt.Fatal(e)
			return
		case e.Code == fault.Invalid && e.Message != told:
			told = e.Message
			n.log.Error("the group does not take this member in, which goes on asking", "err", e)
		}
		if recorded {
			told = ""
			pause = 50 * time.Millisecond
			n.rememberPeers()
			if n.waitForsaken(ctx) != nil {
				return
			}
			continue
		}
		if pause == maxAnnouncePause && told == "" && len(n.servers()) == 0 {
			told = "nobody"
			n.log.Warn("no member that leads answers this new one, which goes on asking: do they run, and can this machine reach them?", "asked", slices.Collect(maps.Values(n.addresses())))
		}
		retry := time.After(pause)
		pause = min(2*pause, maxAnnouncePause)
		select {
		case <-n.announce:
		case <-retry:
		case <-n.routes.get().changed:
		case <-ctx.Done():
			return
		}
	}
}

// waitForsaken waits until there is something to announce again. A new leader
// has what was announced from the log. But who has heard of no leader for a
// while may have been removed when nothing reached it, and a member without a
// vote would never ask the others for anything.
func (n *Node) waitForsaken(ctx context.Context) error {
	patience := 4 * (n.opt.Timing.Heartbeat + n.opt.Timing.Election)
	for {
		known := n.routes.get()
		var enough <-chan time.Time
		if known.leader == "" {
			enough = time.After(patience)
		}
		select {
		case <-n.announce:
			return nil
		case <-enough:
			return nil
		case <-known.changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// announceOnce also goes wherever others have said that a member is, and adds to that: who leads
// may have joined or moved since this one last heard of the log. Nobody knows whose address is the
// later one, so all are tried.
func (n *Node) announceOnce(ctx context.Context, heardOf map[contact]bool) (recorded bool, err error) {
	me := n.self()
	n.askAround(ctx)
	if n.lead.term.Load() != 0 {
		if err := n.admit(ctx, me); err != nil {
			return false, err
		}
		recorded = true
	}
	type result struct {
		answer announceAnswer
		err    error
	}
	peers := maps.Clone(heardOf)
	n.addOthers(peers, n.addresses())
	results := make(chan result, len(peers))
	said := announcement{memberInfo: me, Starts: n.starts, Index: n.Applied()}
	for peer := range peers {
		go func() {
			ctx, cancel := context.WithTimeout(ctx, changeTimeout)
			defer cancel()
			var r result
			r.err = n.calls.callAt(ctx, peer.id, peer.addr, callAnnounce, said, &r.answer)
			results <- r
		}()
	}
	for range peers {
		r := <-results
		recorded = recorded || r.err == nil && r.answer.Recorded
		n.addOthers(heardOf, r.answer.Members)
		if e := (*fault.Error)(nil); errors.As(r.err, &e) && (slices.Contains(final, e.Code) || e.Code == fault.Invalid && err == nil) {
			err = r.err
		}
	}
	if recorded {
		clear(heardOf) // the group's own list has them all
	}
	return recorded, err
}

// addOthers adds members with their addresses to a set, all but this one.
func (n *Node) addOthers(to map[contact]bool, addresses map[string]string) {
	for id, addr := range addresses {
		if id != n.id.NodeID {
			to[contact{id, addr}] = true
		}
	}
}

// final are the answers after which nobody need be asked again.
var final = []string{fault.Removed, fault.Copied, fault.Newer, fault.Older}

// answerAnnounce hears where a member is.
func (n *Node) answerAnnounce(ctx context.Context, peer string, body []byte) (any, error) {
	var said announcement
	if err := json.Unmarshal(body, &said); err != nil || said.ID != peer {
		return nil, fault.New(fault.Invalid, "a member can announce itself only")
	}
	info := said.memberInfo
	if err := checkAdvertised(info.Cluster); err != nil {
		return nil, err
	}
	if err := n.checkStart(ctx, peer, said.Starts, said.Index); err != nil {
		return nil, err
	}
	n.book.Announce(peer, info.Cluster)
	if n.lead.term.Load() == 0 {
		return announceAnswer{Members: n.addresses()}, nil
	}
	return announceAnswer{Recorded: true}, n.admit(ctx, info)
}

// admit brings the raft configuration and the member list up to date with
// what a member says of itself. The leader does it.
func (n *Node) admit(ctx context.Context, info memberInfo) error {
	return n.change(ctx, func(office context.Context) error { return n.record(office, info) })
}

// record is the change that admit makes.
func (n *Node) record(ctx context.Context, info memberInfo) error {
	if n.isRemoved(info.ID) {
		return errRemoved(info.ID)
	}
	if err := n.supportsLevel(info); err != nil {
		return err
	}
	known := false
	for _, s := range n.servers() {
		if string(s.ID) == info.ID {
			known = string(s.Address) == info.Cluster
		} else if string(s.Address) == info.Cluster {
			return fault.New(fault.Invalid, fmt.Sprintf("member %s has the cluster address %s already; remove it first if it is gone", s.ID, s.Address))
		}
	}
	if !known {
		// For a member that has a vote this changes the address only.
		f := n.raft.AddNonvoter(raft.ServerID(info.ID), raft.ServerAddress(info.Cluster), 0, changeTimeout)
		if err := n.await(f); err != nil {
			return fmt.Errorf("adding the member to the group: %w", err)
		}
		n.log.Info("the group has a new member or a new address", "member", info.ID, "address", info.Cluster)
	}
	doc, err := json.Marshal(info)
	if err != nil {
		return err
	}
	if string(n.field(membersKey, info.ID)) == string(doc) {
		return nil
	}
	return n.write(ctx, command.New("HSET", membersKey, info.ID, string(doc)),
		command.New("HSET", command.MemoryKey, info.ID, strconv.FormatUint(info.Memory, 10))) // the state machine reads no documents
}

// governing is the leader's duty to give a vote to new members that have
// caught up, and to finish removals that were interrupted.
func (n *Node) governing(ctx context.Context) {
	every := time.NewTicker(n.opt.Timing.Housekeep)
	defer every.Stop()
	caughtUp := map[raft.ServerID]time.Time{} // since when
	for {
		for _, s := range n.servers() {
			var err error
			switch id := string(s.ID); {
			case n.isRemoved(id) && id != n.id.NodeID:
				err = n.changeMember(ctx, id, n.drop)
			case s.Suffrage == raft.Voter || n.isMarked(learnersKey, id) || n.caughtUp(ctx, id) != nil:
				delete(caughtUp, s.ID)
			case caughtUp[s.ID].IsZero():
				caughtUp[s.ID] = time.Now()
			case time.Since(caughtUp[s.ID]) >= n.opt.Timing.Stable:
				err = n.changeMember(ctx, id, n.giveVote)
			}
			if err != nil && !errors.Is(err, errNotLeader) && n.isMember(string(s.ID)) {
				n.log.Warn("changing the group", "member", s.ID, "err", err)
			}
		}
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
	}
}

// servers is the raft configuration.
func (n *Node) servers() []raft.Server {
	f := n.raft.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return f.Configuration().Servers
}

func (n *Node) voters() (count int, self bool) {
	for _, s := range n.servers() {
		if s.Suffrage == raft.Voter {
			count++
			self = self || string(s.ID) == n.id.NodeID
		}
	}
	return count, self
}

func (n *Node) onlyVoter() bool {
	count, self := n.voters()
	return count == 1 && self
}

func (n *Node) isMember(id string) bool {
	return slices.ContainsFunc(n.servers(), func(s raft.Server) bool { return string(s.ID) == id })
}

func (n *Node) isRemoved(id string) bool { return n.isMarked(removedKey, id) }

// isMarked says whether a hash of marks names a member.
func (n *Node) isMarked(key, id string) bool { return n.field(key, id) != nil }

// field gives a field of one of the hashes about members, as this one knows it; nil if there is none. It waits for no
// entry: each connection and call between members asks.
func (n *Node) field(key, field string) []byte { return n.fsm.Field(key, field) }

// addresses is where the members are, as far as this one knows.
func (n *Node) addresses() map[string]string {
	out := n.configured()
	for id := range out {
		if addr := n.book.Find(id); addr != "" {
			out[id] = addr
		}
	}
	return out
}

// configured is where members are by the raft configuration or, before there
// is one, by what was last known.
func (n *Node) configured() map[string]string {
	out := map[string]string{}
	servers := n.servers()
	if len(servers) == 0 {
		maps.Copy(out, n.id.Peers)
	}
	for _, s := range servers {
		out[string(s.ID)] = string(s.Address)
	}
	return out
}

// configuredAt is configured for one member, without the map where that can be.
func (n *Node) configuredAt(id string) string {
	for _, s := range n.servers() {
		if string(s.ID) == id {
			return string(s.Address)
		}
	}
	return n.configured()[id]
}

// rememberPeers keeps the members' addresses in the data folder, for a member whose log
// has not told it yet, or cannot. Where somebody says that he is now does not count
// until the group has recorded it.
func (n *Node) rememberPeers() {
	peers := n.configured()
	delete(peers, n.id.NodeID)
	if err := n.keep(func(id *folder.Identity) { id.Peers = peers }); err != nil {
		n.complaining("remembering the members' addresses", err)
	}
}

// keep changes what the data folder says of the member.
func (n *Node) keep(change func(id *folder.Identity)) error {
	n.keeping.Lock()
	defer n.keeping.Unlock()
	id := n.kept
	change(&id)
	if id.State != folder.StateMember || reflect.DeepEqual(id, n.kept) {
		return nil
	}
	if err := id.Write(n.opt.Dir); err != nil {
		return err
	}
	n.kept = id
	return nil
}
