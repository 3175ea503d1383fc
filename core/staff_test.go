package core_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/rules"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// staffOf reads the agents of a department one by one, and gives those who are online and connected.
func (w *world) staffOf(department string) (members int64, here []core.Agent) {
	agents, _, err := core.ListAgents(w.View(), "shop", core.AgentFilter{}, "", core.MaxPage)
	if err != nil {
		w.Fatal(err)
	}
	for _, a := range agents {
		if !slices.Contains(a.Departments, department) {
			continue
		}
		if members++; a.Status == core.AgentOnline && a.Connected {
			here = append(here, a)
		}
	}
	return members, here
}

// asksIn lets a new visitor ask for a chat, and holds all that is said of the department to what its agents say.
func (w *world) asksIn(department, visitor string) {
	members, here := w.staffOf(department)
	takers := slices.DeleteFunc(slices.Clone(here), func(a core.Agent) bool { return a.MaxChats == 0 })
	free := slices.DeleteFunc(slices.Clone(here), func(a core.Agent) bool { return a.Chats >= a.MaxChats })

	d, _, err := core.GetDepartment(w.View(), department)
	if err != nil || d.Agents != members || d.Online != int64(len(here)) {
		w.Fatalf("%d of %d are here, and the department is %+v (%v)", len(here), members, d, err)
	}
	states, err := core.DepartmentStates(w.View(), "shop")
	if want := (rules.Department{Online: len(here) > 0, Queue: int(d.QueueLength)}); err != nil || states[department] != want {
		w.Fatalf("%s is %+v (%v), want %+v", department, states[department], err, want)
	}
	if reachable, err := core.Reachable(w.View(), "shop", &core.Route{Department: department}); err != nil || reachable != (len(takers) > 0) {
		w.Fatalf("%d take chats in %s, which is reachable: %v (%v)", len(takers), department, reachable, err)
	}

	w.visitor(visitor)
	request := core.ChatRequest{Visitor: visitor, Chat: visitor, Department: department}
	got, err := request.Result(w.ok(request.Args()))
	switch {
	case err != nil:
		w.Fatal(err)
	case len(free) > 0:
		w.with(visitor, slices.MinFunc(free, func(a, b core.Agent) int {
			return cmp.Or(cmp.Compare(a.Chats, b.Chats), cmp.Compare(a.LastAssigned, b.LastAssigned), cmp.Compare(a.ID, b.ID))
		}).ID)
	case (got.Status == core.ChatWaiting) != (len(takers) > 0):
		w.Fatalf("%d take chats in %s, all are full, and the visitor is %s", len(takers), department, got.Status)
	}
}

// A call centre through its days: at times a department has more agents than are connected in all, at times fewer,
// and both are too many for one row.
func TestWhoIsHereAmongMany(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.ok(core.DepartmentCreate{ID: "help", Site: "shop"}.Args())
	const agents = 150
	r := rand.New(rand.NewPCG(1, 2))
	teams := [][]string{{"sales"}, {"sales"}, {"help"}, {"sales", "help"}, {}}
	for i := range agents {
		w.ok(core.AgentCreate{ID: fmt.Sprint("a", i), Site: "shop", MaxChats: ptr(r.Int64N(3)), Departments: teams[r.IntN(len(teams))]}.Args())
	}
	visitors := 0
	for _, shift := range []struct{ connected, online int }{{0, 0}, {3, 100}, {100, 100}, {100, 2}, {55, 20}, {100, 0}, {20, 60}} { // percent
		for i := range agents {
			status := core.AgentAway
			if r.IntN(100) < shift.online {
				status = core.AgentOnline
			}
			if r.IntN(100) < shift.connected {
				w.ok(core.AgentStatus{ID: fmt.Sprint("a", i), Status: status}.Args())
			}
		}
		for range 40 {
			w.asksIn([]string{"sales", "help"}[r.IntN(2)], fmt.Sprint("v", visitors))
			visitors++
			w.Do(core.ChatEnd{Chat: fmt.Sprint("v", r.IntN(visitors)), By: core.Party{Type: core.FromSystem}}.Args())
			w.ok(core.AgentUpdate{ID: fmt.Sprint("a", r.IntN(agents)), Departments: &teams[r.IntN(len(teams))]}.Args())
			w.Advance(time.Duration(r.IntN(2)) * time.Millisecond)
		}
		w.tick(time.Duration(core.AgentLease) * time.Millisecond) // all lose their connections, and what they had is passed on
	}
}

// Each page view asks which departments are there, and whether a chat would be answered.
func TestAPageViewDoesNotReadAllAgents(t *testing.T) {
	t.Parallel()
	for name, status := range map[string]string{"by day": core.AgentOnline, "at night": core.AgentOffline} {
		work := func(agents int) int64 {
			w := newWorld(t)
			for i := range agents {
				id := fmt.Sprint("a", i)
				w.ok(core.AgentCreate{ID: id, Site: "shop", Departments: []string{"sales"}}.Args())
				if i%2 == 0 {
					w.ok(core.AgentStatus{ID: id, Status: status}.Args())
				}
			}
			var spent keyspace.Cost
			err := w.State.Write(func(tx *keyspace.Tx) (err error) { // a writer counts each row that he looks up
				spent, _ = tx.Afford(keyspace.Cost{Memory: math.MaxInt64, Work: math.MaxInt64}, func() {
					if _, err = core.DepartmentStates(tx, "shop"); err == nil {
						_, err = core.Reachable(tx, "shop", nil)
					}
				})
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			return spent.AllWork()
		}
		if few, many := work(10), work(400); many > 3*few || few == 0 {
			t.Errorf("%s it is %d rows of work with 10 agents, %d with 400", name, few, many)
		}
	}
}
