package resp

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis/redistest"
	"github.com/parlorchat/parlor/testdata/long"
)

// walkedStore counts long reads.
type walkedStore struct {
	Store
	walks atomic.Int64
}

func (s *walkedStore) WalkInLine(await func(chan<- struct{}) error, fn func(tx *keyspace.Tx) error, then func()) error {
	s.walks.Add(1)
	return s.Store.WalkInLine(await, fn, then)
}

// A leaderboard of many players, who win points all the time, answers as Redis
// does, and is not walked from an end for each question.
func TestLeaderboard(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, players := range []int{600, 2500, 6000} {
		t.Run(strconv.Itoa(players), func(t *testing.T) { playLeaderboard(t, players) })
	}
}

// besideRedis starts a node and Redis; same has both do a command, and compares.
func besideRedis(t *testing.T) (store *walkedStore, same func(args ...string)) {
	theirs := redistest.Start(t)
	store = &walkedStore{Store: startNode(t)}
	addr := startServer(t, Config{}, store).Addr()
	ours := redistest.Dial(t, addr.Network(), addr.String())
	return store, func(args ...string) {
		t.Helper()
		if got, want := redistest.Show(ours.Do(args...)), redistest.Show(theirs.Do(args...)); got != want {
			t.Fatalf("%q answers %.200s, Redis %.200s", args, got, want)
		}
	}
}

func playLeaderboard(t *testing.T, players int) {
	store, same := besideRedis(t)
	rnd := rand.New(rand.NewPCG(1, 1))
	add := []string{"ZADD", "board"}
	for i := range players {
		add = append(add, strconv.Itoa(rnd.IntN(1000)), fmt.Sprint("player", i))
	}
	same(add...)
	player := func() string { return fmt.Sprint("player", rnd.IntN(players+100)) }
	score := func() string { return []string{"", "("}[rnd.IntN(2)] + strconv.Itoa(rnd.IntN(1100)-50) }
	for range players / 4 {
		from := rnd.IntN(players)
		switch rnd.IntN(11) {
		case 10: // these reads go through the log
			same("MULTI")
			same("ZINCRBY", "board", "7", player())
			same("ZREVRANK", "board", player())
			same("ZCOUNT", "board", score(), score())
			same("ZRANGE", "board", strconv.Itoa(from), strconv.Itoa(from+5))
			same("ZREVRANGEBYSCORE", "board", score(), score(), "LIMIT", strconv.Itoa(from/2), "5")
			same("EXEC")
		case 0:
			same("ZINCRBY", "board", strconv.Itoa(rnd.IntN(100)-20), player())
		case 1:
			same("ZREM", "board", player(), player())
		case 2:
			same("ZADD", "board", strconv.Itoa(rnd.IntN(1000)), player(), "-inf", player())
		case 3:
			same("ZPOPMIN", "board")
		case 4:
			same("ZRANK", "board", player())
		case 5:
			same("ZREVRANK", "board", player())
		case 6:
			same("ZCOUNT", "board", score(), score())
		case 7:
			same("ZCOUNT", "board", "-inf", score())
			same("ZRANGEBYSCORE", "board", score(), "+inf", "LIMIT", strconv.Itoa(from/2), "5")
		case 8:
			same("ZRANGE", "board", strconv.Itoa(from), strconv.Itoa(from+rnd.IntN(30)), "WITHSCORES")
		default:
			same("ZREVRANGE", "board", strconv.Itoa(from-players/2), strconv.Itoa(from+rnd.IntN(30)-players/2))
		}
	}
	before := store.walks.Load() // until now it was walked to be counted, and for ranges of thousands
	for range 50 {
		same("ZRANK", "board", player())
		same("ZCOUNT", "board", score(), score())
		same("ZRANGE", "board", strconv.Itoa(players/2), strconv.Itoa(players/2+9))
	}
	if n := store.walks.Load() - before; n > 15 { // a few may come while a checkpoint begins
		t.Errorf("of 150 questions %d took long", n)
	}
}

// Who turns the pages of a large key, or asks for those who are better than a crowd with the same score,
// is answered as by Redis, and without a walk over what he has not asked for.
func TestPages(t *testing.T) {
	t.Parallel()
	const members = 12_000
	store, same := besideRedis(t)
	board, names, list := []string{"ZADD", "board"}, []string{"ZADD", "names"}, []string{"RPUSH", "list"}
	for i := range members {
		name := strconv.Itoa(i)
		score := max(i-(members-300), 0) + min(i-300, 0) // most have 0
		board, names, list = append(board, strconv.Itoa(score), name), append(names, "7", name), append(list, name)
	}
	same(board...)
	same(names...)
	same(list...)
	offsets := []int{-1, 0, 95, 96, 298, 299, 300, members / 2, members - 301, members - 300, members - 299, members - 2, members - 1, members, math.MaxInt32}
	for _, question := range []string{
		"ZRANGEBYSCORE board (0 +inf LIMIT # 3", "ZREVRANGEBYSCORE board +inf (0 LIMIT # 3",
		"ZRANGEBYSCORE board -inf (-0 WITHSCORES LIMIT # 3", "ZREVRANGEBYSCORE board (0 -inf LIMIT # 3",
		"ZRANGEBYSCORE board 0 +inf LIMIT # 3", "ZREVRANGEBYSCORE board 0 (-inf LIMIT # 3", "ZRANGEBYSCORE board 5 -5 LIMIT # 3",
		"ZRANGEBYLEX names - + LIMIT # 3", "ZREVRANGEBYLEX names (9999 [1 LIMIT # 3",
		"ZLEXCOUNT names - [#", "ZLEXCOUNT names (# +", "ZLEXCOUNT names [2 (#",
		"SORT board BY nosort LIMIT # 3", "SORT board BY nosort DESC LIMIT # 3",
		"SORT list BY nosort LIMIT # 3", "SORT list BY nosort DESC LIMIT # 3",
	} {
		var walks int64
		for range 2 { // the first time has the set counted
			before := store.walks.Load()
			for _, offset := range offsets {
				same(strings.Fields(strings.ReplaceAll(question, "#", strconv.Itoa(offset)))...)
			}
			walks = store.walks.Load() - before
		}
		if walks > 2 { // as above
			t.Errorf("%s took long %d times", question, walks)
		}
	}
}
