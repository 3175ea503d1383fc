package node

import (
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

func TestWhatWasTooMuchDoesNotGetIntoTheLogAgain(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	// logged says whether a command that is too slow has been in the log.
	logged := func(m *Node, args ...string) bool {
		r := m.Propose(t.Context(), []command.Request{{Commands: []command.Args{command.New(args...)}}})[0]
		wantCode(t, r.Err, "TOOSLOW")
		return r.Index != 0
	}
	long := []string{"WORK", "30000000", "30000000"}
	if !logged(g.members[0], long...) {
		t.Fatal("the first try is refused unseen")
	}
	g.converge()
	for i, m := range g.members {
		if logged(m, long...) {
			t.Errorf("member %d has the group work on it again", i)
		}
	}
	g.do(g.members[0], long[:2]...) // in parts

	g.members[1].pending.expire(time.Now().Add(futileFor))
	if !logged(g.members[1], long...) {
		t.Error("it is never tried again")
	}
	for range 2 {
		if !logged(g.members[2], "WORK", "60000000") {
			t.Error("what is refused at no cost is remembered")
		}
	}
}

func TestOnlyTheVerySameRequestIsFutile(t *testing.T) {
	t.Parallel()
	request := func() *command.Request {
		return &command.Request{
			Commands: []command.Args{command.New("COPY", "a", "bc"), command.New("DEL", "a")},
			Watches:  []command.Watch{{Key: []byte("a"), Revision: 7}},
			Selects:  []command.Select{{Before: 1, DB: 2}},
		}
	}
	f := newFutile()
	f.note(request(), command.ErrSlowWrite, time.Now())
	again := request()
	again.Watches[0].Revision++
	wantCode(t, f.check(again), "TOOSLOW")
	for other, edit := range map[string]func(*command.Request){
		"database":           func(r *command.Request) { r.DB++ },
		"change of database": func(r *command.Request) { r.Selects[0].DB++ },
		"place for it":       func(r *command.Request) { r.Selects[0].Before-- },
		"watched key":        func(r *command.Request) { r.Watches[0].Key = []byte("b") },
		"cut of arguments":   func(r *command.Request) { r.Commands[0] = command.New("COPY", "ab", "c") },
		"cut of commands": func(r *command.Request) {
			r.Commands = []command.Args{command.New("COPY", "a"), command.New("bc", "DEL", "a")}
		},
	} {
		r := request()
		if edit(r); f.check(r) != nil {
			t.Errorf("one with another %s is refused", other)
		}
	}
}
