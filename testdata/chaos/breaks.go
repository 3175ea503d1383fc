package main

// lyingDisks is what else can be broken: the disks say that they have synced
// when they have not, as if the program did not wait for it.
const lyingDisks = "sync"

// breaks take back the cure of one fault each. The battery must notice: README
// says how soon it did.
var breaks = map[string]patch{
	"dedup": {"a request that is sent again is carried out again", "raftfsm/repeat.go",
		"fresh := !h.has(seq)\n", "fresh := true\n"},
	"read-index": {"a read asks nobody", "node/readindex.go",
		"if term == 0 {\n\t\treturn 0, false\n\t}\n\tindex = max(", "if true {\n\t\treturn 0, true\n\t}\n\tindex = max("},
	"applied": {"a read waits only for what the leader has carried out, and not for all that is committed", "node/readindex.go",
		"index := max(n.raft.CommitIndex(), ", "index := max(n.Applied(), "},
	"vain": {"a write that seems to be in vain is tried out on whatever the node has", "resp/loop.go",
		"if !s.server.store.Current() {\n\t\t\treturn s.startWhenCurrent()", "if false {\n\t\t\treturn s.startWhenCurrent()"},
	"verify-leader": {"a leader believes that it still leads", "node/readindex.go",
		"if err := n.confirmLead(term, asked); err != nil {", "if err := error(nil); asked == 0 {"},
	"standing": {"an answer to an old heartbeat says that a leader still leads", "node/readindex.go",
		"if yes {\n", "if yes || true {\n"},
	"reseed": {"readers see the table while entries are carried out again on it", "node/read.go",
		"if st.Index < p.index {", "if false {"},
	"new-clock": {"a new leader takes its machine's clock for the time", "node/leader.go",
		"n.takeUpTime(term)", "n.clock.start(term, max(n.readClock(), n.opt.wall().UnixMilli()))"},
	"slew": {"the leader's clock follows the machine's at once", "node/clock.go",
		"limit := passed / slewShare", "limit := off.Abs()"},
	"presume": {"a reader takes a key for expired while its renewal is under way", "resp/presumed.go",
		"return tx.Presumed() && !s.localReads", "return false"},
	"watch": {"WATCH watches nothing", "raftfsm/apply.go",
		"hold = command.Unchanged(x.tx, watches)", "hold = true"},
	"rewrite": {"what the page cache shows after a start counts as if it were on disk", "raftfsm/logmend.go",
		"_, err = f.WriteAt(s.used[s.latest:], int64(s.latest))\n", ""},
	"missed": {"who may have missed messages stays connected", "resp/pubsub_others.go",
		"if n := s.pubsub.disconnect(messages); n > 0 {", "if n := 0; messages != nil && n > 0 {"},
	"subscribers": {"a node that is cut off keeps its subscribers", "resp/stale.go",
		"s.sendSubscribersAway(led)", ""},
	"detour": {"messages go straight or not at all", "node/detour.go",
		"if len(thirds) == 0 {", "if true {"},
	"silence": {"a node that is cut off keeps those who listen", "api/drain.go",
		"s.sendAway(stale, s.cfg.Stale())", "s.sendAway(stale, false)"},
	"capacity": {"a transfer does not look whether the agent has room", "core/chat_transfer.go",
		"case !a.eligible():", "case false:"},
}
