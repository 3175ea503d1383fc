package main

import (
	"fmt"
	"testing"
	"time"
)

func TestAccountsAreChecked(t *testing.T) {
	a := newAccounts("b")
	look := func(call int64, values ...any) op { return did(call, call+1, "look", "", list(values...)) }
	move := func(call int64, how outcome, moved bool, tag string, from, to int, built ...string) op {
		o := op{Key: "b", Do: "transfer", In: transfer{tag, from, to, [2]string{built[0], built[1]}}.String(), How: how, Call: call, Return: call + 1}
		if how == done {
			o.Out = list("OK", "QUEUED", "QUEUED", nil)
			if moved {
				o.Out[3] = list("OK", "OK")
			}
		}
		return o
	}
	x := move(1, done, true, "x", 0, 1, "-", "-")
	y := move(5, done, true, "y", 1, 2, "x", "-")
	for _, c := range []struct {
		name string
		ops  []op
		want string
	}{
		{"as it should be", []op{x, look(3, "990:x", "1010:x", nil, nil), y, look(9, "990:x", "1005:y", "1005:y", nil)}, ""},
		{"an answer is lost", []op{move(1, unknown, false, "x", 0, 1, "-", "-"), y, look(9, "990:x", "1005:y", "1005:y", nil)}, ""},
		{"a conflict", []op{x, move(1, done, false, "z", 0, 1, "-", "-"), look(9, "990:x", "1010:x", nil, nil)}, ""},
		{"money is made", []op{x, look(3, "990:x", "1011:x", nil, nil)}, "all accounts together have 4001"},
		{"an update is lost", []op{x, move(1, done, true, "z", 0, 1, "-", "-"), look(9, "990:x", "1010:x", nil, nil)}, "not in the history"},
		{"half a transfer", []op{x, y, look(9, "990:x", "1010:x", "1000:y", nil)}, "half of transfer y"},
		{"a conflict that took place", []op{move(1, done, false, "x", 0, 1, "-", "-"), look(9, "990:x", "1010:x", nil, nil)}, "said that a key had changed"},
		{"refused, and there", []op{move(1, refused, false, "x", 0, 1, "-", "-"), look(9, "990:x", "1010:x", nil, nil)}, "was refused"},
		{"a stale look", []op{x, look(3, nil, nil, nil, nil), look(9, "990:x", "1010:x", nil, nil)}, "after number 1 was known"},
		{"a balance from elsewhere", []op{x, look(3, "995:q", "1005:q", nil, nil), look(9, "990:x", "1010:x", nil, nil)}, "never had"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := a.check(c.ops)
			found(t, err, c.want)
		})
	}
}

func TestQueuesAreChecked(t *testing.T) {
	all := func(in, out []any) op { return did(90, 91, "all", "", list(in, out)) }
	push := func(call int64, v string) op { return did(call, call+1, "push", v, int64(1)) }
	pop := func(call int64, v string) op { return did(call, call+1, "pop", "", list("q:in", v)) }
	move := func(call int64, v string) op { return did(call, call+1, "move", "", v) }
	for _, c := range []struct {
		name string
		ops  []op
		want string
	}{
		{"as it should be", []op{push(1, "a"), push(3, "b"), push(5, "c"), pop(7, "a"), move(9, "b"), did(11, 12, "pop", "", nil), all(list("c"), list("b"))}, ""},
		{"an answer is lost", []op{push(1, "a"), never(3, unknown, "pop", ""), all(nil, nil)}, ""},
		{"a push without an answer", []op{never(1, unknown, "push", "a"), pop(5, "a"), all(nil, nil)}, ""},
		{"lost", []op{push(1, "a"), all(nil, nil)}, "1 elements are missing"},
		{"lost by moving", []op{push(1, "a"), never(3, unknown, "move", ""), all(nil, nil)}, "1 elements are missing"},
		{"handed out twice", []op{push(1, "a"), pop(3, "a"), pop(5, "a"), all(nil, nil)}, "handed out twice"},
		{"handed out and still there", []op{push(1, "a"), pop(3, "a"), all(list("a"), nil)}, "still in in"},
		{"moved and not there", []op{push(1, "a"), move(3, "a"), all(nil, nil)}, "not where it was moved to"},
		{"twice", []op{push(1, "a"), all(list("a"), list("a"))}, "there twice"},
		{"refused and there", []op{never(1, refused, "push", "a"), all(list("a"), nil)}, "was refused"},
		{"from nowhere", []op{all(list("a"), nil)}, "nobody pushed it"},
		{"out of turn", []op{push(1, "a"), push(3, "b"), pop(5, "b"), pop(7, "a"), all(nil, nil)}, "handed out before"},
		{"the nodes differ", []op{push(1, "a"), all(list("a"), nil), all(nil, list("a"))}, "different lists"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := (&queues{prefix: "q"}).check(c.ops)
			found(t, err, c.want)
		})
	}
}

func TestNewsIsChecked(t *testing.T) {
	hear := func(connection string, messages ...any) op {
		return op{Key: connection, Do: "hear", How: done, Out: messages}
	}
	at := func(second int, o op) op {
		o.Call, o.Return = int64(second)*int64(time.Second), int64(second)*int64(time.Second)
		return o
	}
	published := op{Key: "a.1", Do: "publish-read", How: done}
	for _, c := range []struct {
		name string
		ops  []op
		want string
	}{
		{"as it should be", []op{hear("x", "a.1:3", "b.1:1"), hear("y", "a.1:3"), hear("x", "a.1:4", "b.1:2", "a.2:1")}, ""},
		{"missed and disconnected", []op{hear("x", "a.1:3"), hear("y", "a.1:5")}, ""},
		{"missed without a word", []op{hear("x", "a.1:3"), hear("x", "a.1:5")}, "behind message 3 of a.1 comes 5"},
		{"twice", []op{hear("x", "a.1:3", "a.1:3")}, "comes 3"},
		{"deaf", []op{at(1, published), at(2, hear("x")), at(30, hear("x")), at(31, published)}, "hears nothing of a.1"},
		{"deaf and disconnected", []op{at(1, published), at(2, hear("x")), at(16, hear("y")), at(30, hear("y")), at(31, published)}, ""},
		{"hears now and then", []op{at(1, published), at(2, hear("x")), at(16, hear("x", "a.1:3")), at(30, hear("x")), at(31, published)}, ""},
		{"the publisher has gone", []op{at(1, published), at(2, hear("x")), at(9, published), at(30, hear("x"))}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := (&news{}).check(c.ops)
			found(t, err, c.want)
		})
	}
}

func TestMortalsAreChecked(t *testing.T) {
	key := fmt.Sprintf("e:1.1:%d", (4 * time.Second).Milliseconds())
	at := func(s float64) int64 { return int64(s * float64(time.Second)) }
	set := func(how outcome) op { return op{Key: key, Do: "set", How: how, Call: 0, Return: at(0.1)} }
	get := func(s float64, v any) op {
		return op{Key: key, Do: "get", How: done, Out: list(v), Call: at(s), Return: at(s + 0.01)}
	}
	for _, c := range []struct {
		name string
		ops  []op
		want string
	}{
		{"as it should be", []op{set(done), get(1, "v"), get(3.8, "v"), get(4.2, nil), get(7, nil)}, ""},
		{"dead too early", []op{set(done), get(1, "v"), get(3, nil)}, "before its time"},
		{"dead much too late", []op{set(done), get(7, "v")}, "after its time"},
		{"dead on one node, alive on another", []op{set(done), get(4.2, nil), get(4.3, "v")}, "lives again"},
		{"refused, and there", []op{set(refused), get(1, "v")}, "was refused"},
		{"comes late", []op{set(unknown), get(1, nil), get(2, "v")}, ""},
		{"comes late and comes back", []op{set(unknown), get(1, nil), get(2, "v"), get(4.5, nil), get(4.6, "v")}, "lives again"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := (&mortals{prefix: "e"}).check(c.ops)
			found(t, err, c.want)
		})
	}
}

func TestLeasesAreChecked(t *testing.T) {
	did := func(what string, v any) op { return op{Key: "l", Do: what, How: done, Out: []any{v}} }
	for _, c := range []struct {
		name string
		ops  []op
		want string
	}{
		{"renewed", []op{did("get", "v"), did("renew", "v")}, ""},
		{"too late", []op{did("get", nil), did("renew", nil)}, ""},
		{"comes back", []op{did("get", nil), did("renew", "v")}, "was seen gone"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := (&leases{}).check(c.ops)
			found(t, err, c.want)
		})
	}
}

func TestImportsAreChecked(t *testing.T) {
	first := did(1, 2, "import", "", int64(1), int64(2))
	for _, c := range []struct {
		name string
		ops  []op
		want string
	}{
		{"as it should be", []op{first, did(3, 4, "look", "", "OK", "2", "OK"), did(5, 6, "import", "", int64(3)), did(7, 8, "get", "", "3")}, ""},
		{"a part of it is done", []op{first, never(3, refused, "import", ""), did(5, 6, "get", "", "30")}, ""},
		{"one is in doubt", []op{did(1, 2, "import", "", serverError("UNKNOWN"), int64(2)), did(3, 4, "get", "", "2")}, ""},
		{"answered and not there", []op{first, did(3, 4, "look", "", "OK", nil, "OK")}, "is 0, and had to be 2 to 2"},
		{"lost", []op{first, did(3, 4, "import", "", int64(2))}, "is 2, and had to be 3 to 3"},
		{"done twice", []op{first, did(3, 4, "get", "", "4")}, "is 4, and had to be 2 to 2"},
		{"taken back", []op{never(1, unknown, "import", ""), did(3, 4, "get", "", "9"), did(5, 6, "get", "", "8")}, "is 8, and had to be 9 to"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := (&imports{}).check(c.ops)
			found(t, err, c.want)
		})
	}
}

// The patches fit the sources as they are, and so do those that break them. That the program can be built of
// them shows when the battery runs: the first time it takes minutes.
func TestPatchesFit(t *testing.T) {
	for name := range breaks {
		if _, err := (recipe{"../..", t.TempDir(), true, name}).overlay(); err != nil {
			t.Error(err)
		}
	}
}

func TestCachesAreChecked(t *testing.T) {
	sec := int64(time.Second)
	count := func(at, n int64) op { return did(at*sec, at*sec+1, "count", "", n) }
	use := func(at int64, value string) op { return did(at*sec, at*sec+1, "use", "", value) }
	for _, c := range []struct {
		name string
		ops  []op
		want string
	}{
		{"as it should be", []op{count(1, 1), use(2, "1"), count(3, 2), use(22, "1"), use(24, "2")}, ""},
		{"nobody has told him", []op{count(1, 1), use(2, "1"), count(3, 2), count(4, 3), use(40, "1")}, "still believes in 1, 36s after it was 3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := (&caches{}).check(c.ops)
			found(t, err, c.want)
		})
	}
}
