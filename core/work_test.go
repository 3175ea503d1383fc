package core_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/core/coretest"
	"github.com/parlorchat/parlor/storage/command"
)

// A read holds up other clients, and in a transaction the state machine, until it has counted enough work
// (keyspace.Tx.Work) to be put aside or ended. So what takes time has to count.

// crowdedSite has so many of everything, and that much more in each part of them that is JSON.
func crowdedSite(t testing.TB, objects, elements int) *coretest.Store {
	s := coretest.New()
	do := func(words ...string) {
		if err := s.Do(command.New(words...)).Err(); err != nil {
			t.Fatalf("%.40q: %v", words, err)
		}
	}
	names, answers := make([]string, elements), map[string]string{}
	for i := range names {
		names[i] = fmt.Sprint("s", i)
		answers[names[i]] = "x"
	}
	list, _ := json.Marshal(names)
	form, _ := json.Marshal(answers)
	do("SITE.CREATE", "shop")
	do("DEPARTMENT.CREATE", "sales", "shop")
	for i := range objects {
		id := fmt.Sprint("o", i)
		do("AGENT.CREATE", id, "shop", "DEPARTMENTS", "sales", "MAX-CHATS", "0")
		do("AGENT.STATUS", id, "online")
		do("VISITOR.CREATE", id, "shop", "page_url", "https://shop.example/"+strings.Repeat("Ä", elements),
			"segments", string(list), "explain", string(form), "route", `{"department":"sales"}`)
		do("CHAT.CREATE", id, id, "DEPARTMENT", "sales")
		do("OFFLINE.CREATE", "o0", id, string(form))
		do("SITE.SET", "shop", "segments", id, fmt.Sprintf(`{"when":{"field":"var.plan","op":"isOneOf","value":%s}}`, list))
		do("SITE.SET", "shop", "webhooks", id, `{"events":["*"],"url":"https://crm.example/`+strings.Repeat("a", 2*elements)+`","secret":"whsec_`+strings.Repeat("A", 32)+`"}`)
	}
	return s
}

// workOf carries out a read, which must succeed, and tells what it has counted.
func workOf(t testing.TB, s *coretest.Store, args command.Args) int64 {
	reply, spent := s.Spend(args)
	if err := reply.Err(); err != nil {
		t.Fatalf("%.40q: %v", args, err)
	}
	return spent.AllWork()
}

// Visitors choose their addresses and a client his filter: together they are little work, or they count.
func TestAFilterCountsWhatItCosts(t *testing.T) {
	w := newWorld(t)
	w.ok(command.New("VISITOR.CREATE", "vera", "shop", "page_url", strings.Repeat("a", 2048)))
	var unset []string
	for i := range 2000 {
		unset = append(unset, "VAR", fmt.Sprint("var", i), "")
	}
	for name, c := range map[string]struct {
		filter []string
		much   bool
	}{
		"many stars":           {[]string{"PAGE", strings.Repeat("*a", 10) + "*b*"}, false},
		"a long near miss":     {[]string{"PAGE", "*" + strings.Repeat("a", 500) + "b*"}, true},
		"many variables":       {unset, true},
		"one with a long name": {[]string{"VAR", strings.Repeat("v", 1<<20), ""}, true},
	} {
		work := workOf(t, w.Store, command.New(append([]string{"VISITOR.LIST", "shop"}, c.filter...)...))
		if much := work > 1000; much != c.much {
			t.Errorf("%s counts as %d rows", name, work)
		}
	}
}

// To decode an element of JSON takes at least as long as to pass a row, though it has few of a row's bytes.
func TestReadsCountWhatTheyDecode(t *testing.T) {
	const objects, elements = 10, 500
	s := crowdedSite(t, objects, elements)
	for _, line := range []string{"VISITOR.LIST shop COUNTRY none", "OFFLINE.LIST shop VISITOR o0 STATUS done", "SITE.CONFIG shop webhooks"} {
		if work := workOf(t, s, command.New(strings.Fields(line)...)); work < objects*elements {
			t.Errorf("%s decodes %d elements and counts as %d rows", line, objects*elements, work)
		}
	}
}

// BenchmarkWork shows how long a unit of work is for reads that look at much. One with far more than 100 ns does
// something that it does not count.
func BenchmarkWork(b *testing.B) {
	for _, elements := range []int{2, 500} {
		s := crowdedSite(b, 1000, elements)
		for _, line := range []string{
			"VISITOR.LIST shop COUNTRY none", "VISITOR.LIST shop PAGE none*", "VISITOR.LIST shop AGENT none", "VISITOR.GET o0",
			"CHAT.LIST shop AGENT none", "CHAT.GET o999", "AGENT.LIST shop STATUS away", "DEPARTMENT.LIST shop",
			"OFFLINE.LIST shop VISITOR o0 STATUS done", "EVENT.READ shop TYPE none", "SITE.CONFIG shop segments", "SITE.CONFIG shop webhooks",
		} {
			b.Run(fmt.Sprintf("%d/%s", elements, line), func(b *testing.B) {
				var work int64
				for b.Loop() {
					work += workOf(b, s, command.New(strings.Fields(line)...))
				}
				b.ReportMetric(float64(b.Elapsed())/float64(work), "ns/work")
			})
		}
	}
}
