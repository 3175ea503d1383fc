package raftfsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/testdata/long"
)

// shop is twins with a site. Between two visitors of the story lie others, who do not take part.
type shop struct {
	*twins
	t *testing.T
}

const shopVisitors, shopOthers = 100, 15

func newShop(t *testing.T) shop {
	s := shop{newTwins(t), t}
	for _, site := range []string{"shop", "other"} {
		s.must(core.SiteCreate{ID: site, Name: site}.Args(), core.DepartmentCreate{ID: site, Site: site, Name: site}.Args())
	}
	s.must(core.SiteSet{Site: "shop", Kind: "retention", ID: "default", Document: []byte(`{"chats_days":1,"visitors_days":3}`)}.Args())
	s.staff("other")
	for other := range shopOthers {
		for _, line := range []string{"VISITOR.CREATE # other", "CHAT.REQUEST # # DEPARTMENT other", "CHAT.END # BY visitor"} {
			s.must(forVisitors(strings.ReplaceAll(line, "#", fmt.Sprint("#-", other)))...)
		}
	}
	s.later += time.Hour
	s.must(core.SystemTick{Limit: 10_000}.Args())
	s.staff("shop")
	return s
}

// staff gives a site an agent for a few chats; the others wait.
func (s shop) staff(site string) {
	s.must(core.AgentCreate{ID: site, Site: site, MaxChats: new(int64(5)), Departments: []string{site}}.Args(),
		core.AgentStatus{ID: site, Status: core.AgentOnline}.Args())
}

// forVisitors makes a command for each, whose id stands in the place of "#".
func forVisitors(line string) (commands []command.Args) {
	for i := range shopVisitors {
		commands = append(commands, cmd(strings.Fields(strings.ReplaceAll(line, "#", fmt.Sprintf("v%03d", i)))...))
	}
	return commands
}

// must carries commands out in one entry, and gives the last reply.
func (s shop) must(commands ...command.Args) command.Reply {
	s.t.Helper()
	var requests []command.Request
	for _, args := range commands {
		requests = append(requests, command.Request{Commands: []command.Args{args}})
	}
	s.apply(requests)
	for _, r := range s.warm.results {
		if err := r.Replies[0].Err(); err != nil {
			s.t.Fatalf("%q: %v", commands[0], err)
		}
	}
	return s.warm.results[resultKey(1, s.seq)].Replies[0]
}

// fromTheDisk is must with a cold table, which is waited for once for several visitors.
func (s shop) fromTheDisk(what string, commands ...command.Args) {
	s.t.Helper()
	s.chill(s.t)
	s.must(commands...)
	if waits := s.cold.db.Stats().DiskWaits; waits > shopVisitors/2 {
		s.t.Errorf("%s: %d waits for the disk", what, waits)
	}
}

func (s shop) listed(line string) int {
	return len(s.must(cmd(strings.Fields(line)...)).Elems[1].Elems)
}

func TestChatsOnTheDiskAreReadTogether(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newShop(t)
	for _, line := range []string{"VISITOR.CREATE # shop", "VISITOR.PAGE # https://shop.example/", "CHAT.REQUEST # # DEPARTMENT shop", "CHAT.SEND # FROM visitor # TEXT hello ID #"} {
		s.fromTheDisk(line, forVisitors(line)...)
	}
	if s.runs < shopVisitors {
		t.Errorf("only %d commands were rehearsed", s.runs)
	}
	for _, day := range []struct{ what, empties string }{
		{"visitors leave", "CHAT.LIST shop STATUS waiting"}, {"their chats are removed", "CHAT.LIST shop"}, {"they are removed", "VISITOR.LIST shop"},
	} {
		s.later += 25 * time.Hour
		before := s.listed(day.empties)
		s.fromTheDisk(day.what, core.SystemTick{Limit: shopVisitors}.Args())
		if after := s.listed(day.empties); before == 0 || after > 0 {
			t.Errorf("%s: %s gave %d, and gives %d", day.what, day.empties, before, after)
		}
	}
}
