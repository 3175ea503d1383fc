package redistest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Random commands alone seldom come to a key of hundreds of elements, or to an entry that is pending when
// XACK names it. So a round begins with such keys in stock, and some of the Templates copy them.

// stocked is a key in stock, but for the stream. Its elements are made as arguments of Templates are.
type stocked struct {
	key, command, element string
	most                  int // elements; it has half as many at least
}

var stock = []stocked{
	{"stock:hash", "HSET", "many:# $M", 400},
	{"stock:set", "SADD", "many:#", 600},
	{"stock:more", "SADD", "many:#0 $m", 1500},
	{"stock:zset", "ZADD", "$i many:#", 600},
	{"stock:lex", "ZADD", "0 many:#", 400},
	{"stock:list", "RPUSH", "$M $m", 300},
}

const stockedStream = "stock:stream"

// Stock gives the commands that make the keys in stock which some templates copy.
func (m *Maker) Stock(templates []string) (commands [][]string) {
	copied := func(key string) bool {
		return slices.ContainsFunc(templates, func(template string) bool { return strings.Contains(template, key) })
	}
	for _, s := range stock {
		if copied(s.key) {
			commands = append(commands, m.filling(s))
		}
	}
	if copied(stockedStream) {
		commands = append(commands, m.queue(stockedStream)...)
	}
	return commands
}

func (m *Maker) filling(s stocked) []string {
	args := []string{s.command, s.key}
	for i := range s.most - m.R.IntN(s.most/2) {
		element, _ := m.expand(strings.Fields(strings.ReplaceAll(s.element, "#", strconv.Itoa(i))), 0, "")
		args = append(args, element...)
	}
	return args
}

// queue makes a stream with most of the ids that Templates name. Its consumers have taken many of them.
func (m *Maker) queue(key string) (commands [][]string) {
	for i := range 30 + m.R.IntN(150) {
		if m.R.IntN(8) > 0 {
			commands = append(commands, []string{"XADD", key, fmt.Sprintf("%d-%d", (i+1)/3, (i+1)%3), "f", strconv.Itoa(i)})
		}
	}
	for _, group := range []string{"group0", "group1"}[:m.R.IntN(3)] {
		commands = append(commands, []string{"XGROUP", "CREATE", key, group, "0"})
		for range 1 + m.R.IntN(5) {
			commands = append(commands, []string{"XREADGROUP", "GROUP", group, m.argument("c"), "COUNT", m.argument("R"), "STREAMS", key, ">"})
		}
	}
	return commands
}
