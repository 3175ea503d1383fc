package main

import (
	"strings"
	"testing"

	"github.com/parlorchat/parlor/node"
)

// TestStatusSaysThatNobodyLeads: an operator who looks after two of three
// machines went down is told what it means, and nothing of the kind before.
func TestStatusSaysThatNobodyLeads(t *testing.T) {
	for leader, want := range map[string]bool{"n1": false, "": true} {
		var out strings.Builder
		s := node.Status{NodeID: "n1", Leader: leader, Voters: 3, Members: []node.Member{{ID: "n1", Voter: true, Reachable: true}, {ID: "n2", Voter: true}}}
		if err := printStatus(&out, s); err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(out.String(), "no leader:"); got != want {
			t.Errorf("with leader %q status prints:\n%s", leader, &out)
		}
	}
}

// TestStatusOfANodeThatIsNotTakenIn: there are no members to list.
func TestStatusOfANodeThatIsNotTakenIn(t *testing.T) {
	var out strings.Builder
	if err := printStatus(&out, node.Status{ClusterID: "c1", NodeID: "n1"}); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); !strings.HasPrefix(got, "group c1 has not taken this node in yet\n") || strings.Contains(got, "CONTACT") {
		t.Errorf("status prints:\n%s", got)
	}
}

// With a large table these take minutes, in which nothing else changes.
func TestStatusTellsWhatANodeIsBusyWith(t *testing.T) {
	quarter, all := &node.Arrival{Bytes: 1 << 30, Of: 4 << 30}, &node.Arrival{Bytes: 4 << 30, Of: 4 << 30}
	for want, s := range map[string]node.Status{
		"this node is sent the whole table, and has 25% of 4":   {Arriving: quarter},
		"n2 two is sent the whole table, and has 25% of 4":      {Members: []node.Member{{ID: "n2", Name: "two", Reachable: true, Arriving: quarter}}},
		"n2 two has been sent the whole table, and checks it; ": {Members: []node.Member{{ID: "n2", Name: "two", Reachable: true, Arriving: all}}},
		"n2 two is cut off from the leader or far behind him":   {Leader: "n1", Members: []node.Member{{ID: "n2", Name: "two", Reachable: true, Stale: true}}},
		"n2 two hears the leader, but cannot call him":          {Leader: "n1", Members: []node.Member{{ID: "n2", Name: "two", Reachable: true, Stale: true, OneWay: true}}},
		"n2 two does not reach n3 three at 10.0.0.3:7400": {Members: []node.Member{
			{ID: "n2", Name: "two", Reachable: true, Unreached: []string{"n3"}}, {ID: "n3", Name: "three", Cluster: "10.0.0.3:7400", Reachable: true}}},
		`n2 two has been carrying out log entry 7 for 40 s, and is at SORT "ids"`: {Members: []node.Member{
			{ID: "n2", Name: "two", Reachable: true, LongEntry: &node.LongEntry{Index: 7, Seconds: 40, Command: "SORT", Key: "ids"}}}},
	} {
		var out strings.Builder
		if err := printStatus(&out, s); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("status prints (%v):\n%s\nwant %q", err, &out, want)
		}
	}
}
