package resp

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/redis/redistest"
	"github.com/parlorchat/parlor/testdata/long"
)

// Which way a command takes depends on what comes with it and on the state of its connection. So here few commands
// come in all company: in transactions that are whole, cut, spoilt or watched, between those of the connection, in
// pipelines of any length. They are answered and counted as by Redis, at a node that is alone and at a follower.
func TestDifferentialOfConversations(t *testing.T) {
	t.Parallel()
	total, seed := redistest.Game(t, long.Rounds(6000))
	for name, store := range map[string]Store{"alone": startNode(t), "a follower": startNodes(t, 2)[1]} {
		t.Run(name, func(t *testing.T) {
			both := []*testClient{dial(t, startServer(t, Config{}, store).Addr()), dial(t, startRedis(t, ""))}
			for _, c := range both {
				c.do(append([]string{"RPUSH", "long"}, slices.Repeat([]string{"e"}, shortWalk+1)...)...)
				c.pipeline("ACL SETUSER default -strlen, CONFIG RESETSTAT")
			}
			random, before := rand.New(rand.NewPCG(seed, 2)), ""
			for left := total / 2; left > 0; {
				lines := conversation(random)
				sent := strings.Join(lines, ", ")
				ours, theirs := both[0].pipeline(sent), both[1].pipeline(sent)
				for i := range lines {
					if code(ours[i]) != code(theirs[i]) {
						t.Fatalf("%s\n%s\n%s is answered %.200s, by Redis %.200s", before, strings.Join(lines[:i], ", "), lines[i], ours[i], theirs[i])
					}
				}
				before, left = sent, left-len(lines)
			}
			if ours, theirs := counted(both[0]), counted(both[1]); len(theirs) < 20 || !slices.Equal(ours, theirs) {
				t.Errorf("counted:\n%s\nby Redis:\n%s", strings.Join(ours, "\n"), strings.Join(theirs, "\n"))
			}
		})
	}
}

// conversation gives the lines of a pipeline.
func conversation(random *rand.Rand) (lines []string) {
	pick := func(all ...string) string {
		line := all[random.IntN(len(all))]
		for strings.Contains(line, "#") {
			line = strings.Replace(line, "#", fmt.Sprint(random.IntN(3)), 1)
		}
		return line
	}
	reads := []string{"GET k#", "GET watched", "MGET k# k#", "EXISTS k#", "LRANGE l# 0 2", "LLEN k#", "DBSIZE", "LPOS long none"}
	writes := []string{"SET k# #", "INCR k#", "INCR watched", "DEL k#", "SETNX k# v", "RPUSH l# #", "LPOP l#", "LPOP none", "RENAME k# k#"}
	others := []string{"MULTI", "EXEC", "EXEC", "DISCARD", "WATCH watched", "UNWATCH", "SELECT #", "SELECT 0", "SELECT 16", "PING", "PUBLISH c m", "NOSUCH", "GET", "STRLEN k#"}
	plain := [][]string{reads, writes, slices.Concat(reads, writes)}[random.IntN(3)]
	for range 1 + random.IntN([]int{2, 8, 40}[random.IntN(3)]) {
		switch random.IntN(8) {
		case 0:
			lines = append(lines, pick(others...))
		case 1, 2:
			lines = append(lines, "MULTI")
			for range random.IntN(4) {
				lines = append(lines, pick(plain...))
			}
			lines = append(lines, "EXEC")
		default:
			lines = append(lines, pick(plain...))
		}
	}
	return lines
}

// code leaves the words of an error out, which other tests compare.
func code(reply string) string {
	if reply[0] == '-' {
		reply, _, _ = strings.Cut(reply, " ")
	}
	return reply
}

// counted gives what INFO tells of the commands so far.
func counted(c *testClient) []string {
	c.do("DISCARD")
	info := c.do("INFO", "commandstats", "errorstats")
	info = regexp.MustCompile(`usec=\d+,usec_per_call=[\d.]+,`).ReplaceAllString(info, "")
	all := regexp.MustCompile(`(cmdstat|errorstat)_\w+:[\w=,]+`).FindAllString(info, -1)
	slices.Sort(all)
	return all
}
