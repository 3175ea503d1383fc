package node

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"
)

// operators do in a storm whatever the command line offers, several at once and at any member.
type operators struct {
	*storm
	mu      sync.Mutex
	done    map[string]int // what has succeeded, how often
	removed []string       // node ids, and …
	revoked []string       // … ids of join tokens, as they were told
}

// deed is done by a member's admin socket, about any member.
type deed func(ctx context.Context, at *Admin, member string) error

func (o *operators) deeds() map[string]deed {
	all := map[string]deed{
		DoRemove: o.remove, "restore": o.restore, "revoke": o.revoke,
		"reseed": func(ctx context.Context, at *Admin, _ string) error {
			_, err := at.Reseed(ctx)
			return err
		},
		"rotate": func(ctx context.Context, at *Admin, _ string) error {
			return at.RotateCA(ctx, RotateOptions{Back: rand.N(4) == 0})
		},
	}
	for _, do := range []string{DoPromote, DoDemote, DoTransfer, DoDrain, DoResume} {
		all[do] = func(ctx context.Context, at *Admin, member string) error {
			return at.Operate(ctx, Operation{Do: do, Member: member})
		}
	}
	return all
}

// succeeded notes something if there is no error, which it gives.
func (o *operators) succeeded(err error, note func()) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		note()
	}
	return err
}

func (o *operators) remove(ctx context.Context, at *Admin, member string) error {
	return o.succeeded(at.Operate(ctx, Operation{Do: DoRemove, Member: member, Force: true}), func() { o.removed = append(o.removed, member) })
}

func (o *operators) revoke(ctx context.Context, at *Admin, _ string) error {
	text, err := at.CreateToken(ctx, time.Hour, 0)
	if err != nil {
		return err
	}
	token, err := parseToken(text)
	if err != nil {
		return err
	}
	return o.succeeded(at.RevokeToken(ctx, token.id), func() { o.revoked = append(o.revoked, token.id) })
}

func (o *operators) restore(ctx context.Context, at *Admin, _ string) error {
	var file bytes.Buffer
	if _, _, err := at.Backup(ctx, &file, BackupOptions{}); err != nil {
		return err
	}
	o.era.Or(1)
	_, err := at.Restore(ctx, &file, RestoreOptions{})
	return err
}

// begin has them do a few kinds of things, since all together would hide what these lead to, until end is called.
func (o *operators) begin() (end func()) {
	deeds := o.deeds()
	names := slices.Collect(maps.Keys(deeds))
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	names = names[:2+rand.N(4)]
	o.t.Log("operators", names)
	ctx, stop := context.WithCancel(o.t.Context())
	var working sync.WaitGroup
	for range 6 {
		working.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(rand.N(gust)) {
				limited, cancel := context.WithTimeout(ctx, 3*gust)
				name, at := names[rand.N(len(names))], NewAdmin(o.anybody().opt.Dir)
				_ = o.succeeded(deeds[name](limited, at, o.anybody().NodeID()), func() { o.done[name]++ })
				cancel()
			}
		})
	}
	return func() {
		stop()
		working.Wait()
	}
}

// atRest waits for a leader who has finished what was begun.
func (o *operators) atRest() (leader *Node) {
	for _, m := range o.members {
		o.wait("restores to end", func() bool {
			o.supervise()
			return m.restoring.TryLock()
		})
		m.restoring.Unlock()
		_ = m.change(o.t.Context(), func(context.Context) error { return nil })
	}
	o.takeAtItsWord()
	o.settle()
	o.era.Add(o.era.Load() % 2)
	o.wait("a leader, and the end of a rotation", func() bool {
		o.supervise()
		leader = o.members[o.leader()]
		a, _, _ := leader.authorities()
		return a.resting() && leader.ReadIndex(o.t.Context()) == nil
	})
	return leader
}

// check compares the group with what operators were told.
func (o *operators) check(leader *Node) {
	for _, id := range o.removed {
		if leader.isMember(id) || !leader.isRemoved(id) {
			o.t.Errorf("%s was removed; it is a member: %v, and marked: %v", id, leader.isMember(id), leader.isRemoved(id))
		}
	}
	tokens, err := leader.Tokens(o.t.Context())
	must(o.t, err)
	for _, token := range tokens {
		if slices.Contains(o.revoked, token.ID) {
			o.t.Errorf("token %s was revoked, and is back", token.ID)
		}
	}
}

// replace has a new member join by another one, in the place of one that was stopped.
func (o *operators) replace(i int, gone, by *Node) {
	must(o.t, os.RemoveAll(gone.opt.Dir))
	dir := filepath.Join(o.t.TempDir(), "m")
	token, err := by.CreateToken(o.t.Context(), time.Hour, 1)
	must(o.t, err)
	_, err = Join(o.t.Context(), o.newcomer(dir), by.Cluster(), token)
	must(o.t, err)
	o.restart(i, dir)
}

// replenish has others join for those who were removed, and gives most members a vote and work.
func (o *operators) replenish(leader *Node) {
	ctx := o.t.Context()
	for i, m := range o.members {
		if leader.isRemoved(m.NodeID()) {
			o.kill(i)
			o.replace(i, m, leader)
		} else if rand.N(4) > 0 {
			_ = leader.Operate(ctx, Operation{Do: DoResume, Member: m.NodeID()})
			_ = leader.Operate(ctx, Operation{Do: DoPromote, Member: m.NodeID()})
		}
	}
	o.settle()
}

// No machine is lost for good here, so whatever is done, and wherever it is interrupted, the group must go on.
func TestOperatorsWeatherAStorm(t *testing.T) {
	ctx, s := formStorm(t, 4)
	o := &operators{storm: s, done: map[string]int{}}
	s.weather(ctx, 4, func() {
		end := o.begin()
		s.rage(ctx)
		end()
		leader := o.atRest()
		o.check(leader)
		o.replenish(leader)
	})
	t.Log(o.done)
}

// The operator need not have chosen the member with most of the log. What the new group has acknowledged stays.
func TestRecoveriesWeatherAStorm(t *testing.T) {
	ctx, s := formStorm(t, 3)
	o := &operators{storm: s}
	s.weather(ctx, 4, func() {
		s.waitVoters(3)
		s.rage(ctx)
		s.era.Or(1)
		order, was := rand.Perm(3), slices.Clone(s.members)
		chosen, kept, lost := order[0], order[1], order[2]
		for _, i := range order {
			s.kill(i)
		}
		r, err := s.recoverAlone(was[chosen].opt.Dir, was[kept].NodeID())
		must(t, errors.Join(err, os.RemoveAll(r.Saved)))
		s.restart(chosen, was[chosen].opt.Dir)
		s.do(s.members[chosen], "SET", "recovered", r.Epoch)
		s.restart(kept, was[kept].opt.Dir)
		o.replace(lost, was[lost], s.members[chosen])
		if got := get(t, o.atRest(), "recovered"); got != r.Epoch {
			t.Errorf("the recovery was undone: %q, want %q", got, r.Epoch)
		}
	})
}
