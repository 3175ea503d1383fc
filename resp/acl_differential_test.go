package resp

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/redis/redistest"
	"github.com/parlorchat/parlor/testdata/long"
)

// calls are what a user is asked whether he may.
const calls = `get a,get bb,set a 1,set bb 1,set a 1 get,del a bb,copy a bb,lpush a x,lpop a,blpop a 0,exists a,strlen bb,sort a store bb,
zadd a 1 x,hget a x,sadd bb x,geoadd a 1 1 x,pfcount a,setbit a 1 1,dump a,watch a,multi,keys *,flushall,object encoding a,memory usage a,
xgroup create a g 0,xgroup destroy a g,xinfo stream a,client id,client kill x,config get x,config set x y,select 0,select 1,acl whoami,acl list,
publish a x,publish bb x,spublish bb x,subscribe a,psubscribe a*,psubscribe *,ssubscribe a,unsubscribe bb,pubsub channels,ping,hello,info`

// TestDifferentialOfRights gives a user random rules here and on a real server, and asks both what he may do.
func TestDifferentialOfRights(t *testing.T) {
	t.Parallel()
	real := redistest.Start(t)
	srv := startServer(t, Config{}, newFakeStore())
	mine := redistest.Dial(t, srv.Addr().Network(), srv.Addr().String())
	total, seed := redistest.Game(t, long.Rounds(20_000))
	m := ruleMaker{real.Maker(rand.New(rand.NewPCG(seed, 5))), []string{"all", "all", "all"}}
	for _, name := range real.Do("ACL", "CAT").Elems {
		m.categories = append(m.categories, name.Text())
	}
	for total > 0 {
		script := [][]string{{"ACL", "SETUSER", "u", "reset"}}
		var rules []string
		for range 5 {
			more := []string{m.rule(), m.rule(), m.rule()}
			rules, script = append(rules, more...), append(script, append([]string{"ACL", "SETUSER", "u"}, more...))
			for call := range strings.SplitSeq(calls, ",") {
				script = append(script, append([]string{"ACL", "DRYRUN", "u"}, strings.Fields(call)...))
			}
		}
		theirs := real.Pipe(script)
		for i, reply := range mine.Pipe(script) {
			if got, want := redistest.Show(reply), redistest.Show(theirs[i]); got != want {
				t.Fatalf("among the rules %q, three at a time, %q gives\nhere:  %s\nRedis: %s", rules, script[i], got, want)
			}
		}
		total -= len(script)
	}
}

// ruleMaker makes random rules of access.
type ruleMaker struct {
	*redistest.Maker
	categories []string
}

func (m ruleMaker) rule() string {
	if m.R.IntN(10) == 0 {
		return "(" + m.right() + " " + m.right() + " " + m.right() + ")"
	}
	if m.R.IntN(30) == 0 {
		return m.Pick("clearselectors", "reset")
	}
	return m.right()
}

// right is a rule that may stand in a selector.
func (m ruleMaker) right() string {
	switch m.R.IntN(8) {
	case 0, 1:
		return m.Pick("+", "-") + m.Pick("get", "SET", "del", "sort", "ping", "publish", "subscribe", "psubscribe", "client", "client|id",
			"config", "config|set", "select", "select|1", "object", "object|encoding", "xgroup", "xgroup|create", "acl|whoami", "nosuch")
	case 2, 3:
		return m.Pick("+@", "+@", "-@") + m.Pick(m.categories...)
	case 4, 5:
		return m.Pick("~", "%R~", "%W~", "%rw~") + m.Pick("a", "a*", "b*", "?", "[ab]", "**")
	case 6:
		return "&" + m.Pick("a", "a*", "b*", "?", "*")
	}
	return m.Pick("allkeys", "resetkeys", "allchannels", "resetchannels", "allcommands", "nocommands")
}
