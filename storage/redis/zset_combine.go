package redis

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

func newOperand(c *command.Call, key []byte) (o operand, err error) {
	o = operand{key: key, plain: c.Type(key) == keyspace.Set, weight: 1}
	if o.plain {
		o.size, err = c.SLen(key)
	} else {
		o.size, err = c.ZLen(key)
	}
	return o, err
}

// combinedOptions are what may follow the keys.
type combinedOptions struct {
	aggregate func(a, b float64) float64
	scores    bool
	limit     int // of ZINTERCARD; 0: none
}

func addScores(a, b float64) float64 {
	if sum := a + b; !math.IsNaN(sum) {
		return sum
	}
	return 0 // inf and -inf
}

// lowerScore and higherScore keep a if b is no number.
func lowerScore(a, b float64) float64 {
	if b < a {
		return b
	}
	return a
}

func higherScore(a, b float64) float64 {
	if b > a {
		return b
	}
	return a
}

// readOperands reads "numkeys key …" at args[at].
func readOperands(c *command.Call, args [][]byte, at int) (ops []operand, rest [][]byte, err error) {
	if _, err := intArg(args[at]); err != nil {
		return nil, nil, err
	}
	name := strings.ToLower(string(args[0]))
	tooFew := command.Errorf("ERR", "at least 1 input key is needed for '"+name+"' command")
	keys, rest, err := numKeys(args, at, tooFew, command.ErrSyntax)
	if err != nil {
		return nil, nil, err
	}
	for i, key := range keys {
		c.LoadKeys(i, keyspace.Each(keys))
		o, err := newOperand(c, key)
		if err != nil {
			return nil, nil, err
		}
		ops = append(ops, o)
	}
	return ops, rest, nil
}

// parseCombined reads the options of a combination; store and count say which
// commands have them.
func parseCombined(args [][]byte, ops []operand, op operation, store, count bool) (o combinedOptions, err error) {
	o.aggregate = addScores
	weighs := op != difference && !count
	for len(args) > 0 {
		switch a := args[0]; {
		case weighs && is(a, "WEIGHTS") && len(args) > len(ops):
			for i := range ops {
				f, ok := parseFloat(args[1+i])
				if !ok {
					return o, command.Errorf("ERR", "weight value is not a float")
				}
				ops[i].weight = f
			}
			args = args[1+len(ops):]
		case weighs && is(a, "AGGREGATE") && len(args) > 1:
			switch {
			case is(args[1], "SUM"):
				o.aggregate = addScores
			case is(args[1], "MIN"):
				o.aggregate = lowerScore
			case is(args[1], "MAX"):
				o.aggregate = higherScore
			default:
				return o, command.ErrSyntax
			}
			args = args[2:]
		case !store && !count && is(a, "WITHSCORES"):
			o.scores = true
			args = args[1:]
		case count && is(a, "LIMIT") && len(args) > 1:
			n, ok := parseInt(args[1])
			if !ok || n < 0 {
				return o, errLimitBelow
			}
			o.limit = int(min(n, math.MaxInt32))
			args = args[2:]
		default:
			return o, command.ErrSyntax
		}
	}
	return o, nil
}

// inScoreOrder is the order of a sorted set.
func inScoreOrder(a, b keyspace.Scored) int {
	if n := cmp.Compare(a.Score, b.Score); n != 0 {
		return n
	}
	return bytes.Compare(a.Member, b.Member)
}

// combineScored is combine, with the scores of a union added up as Redis does.
func combineScored(c *command.Call, op operation, ops []operand, o combinedOptions, fn func(m keyspace.Scored) bool) {
	if op == union {
		ops = bySize(ops)
	}
	combine(c, op, ops, o.aggregate, fn)
}

func zcombine(op operation) handler {
	return func(c *command.Call, args [][]byte) (command.Reply, error) {
		ops, rest, err := readOperands(c, args, 1)
		if err != nil {
			return command.Reply{}, err
		}
		o, err := parseCombined(rest, ops, op, false, false)
		if err != nil {
			return command.Reply{}, err
		}
		var out []keyspace.Scored
		var found gathered
		combineScored(c, op, ops, o, func(m keyspace.Scored) bool {
			c.Hold(1, len(m.Member))
			out = append(out, m)
			return found.add(c, len(m.Member))
		})
		if err := found.check(nil); err != nil {
			return command.Reply{}, err
		}
		slices.SortFunc(out, inScoreOrder)
		return scoredReply(out, o.scores, nil)
	}
}

func zcombineStore(op operation) handler {
	return func(c *command.Call, args [][]byte) (command.Reply, error) {
		ops, rest, err := readOperands(c, args, 2)
		if err != nil {
			return command.Reply{}, err
		}
		o, err := parseCombined(rest, ops, op, true, false)
		if err != nil {
			return command.Reply{}, err
		}
		out := newResult[keyspace.Scored](c, op, ops)
		combineScored(c, op, ops, o, func(m keyspace.Scored) bool { return out.add(m, len(m.Member)) })
		return storeScored(c, args[1], out.members)
	}
}

func zintercard(c *command.Call, args [][]byte) (command.Reply, error) {
	ops, rest, err := readOperands(c, args, 1)
	if err != nil {
		return command.Reply{}, err
	}
	o, err := parseCombined(rest, ops, intersection, false, true)
	if err != nil {
		return command.Reply{}, err
	}
	return countCommon(c, ops, o.limit), nil
}

// countCommon counts the members that all operands have, up to a limit (0: none).
func countCommon(c *command.Call, ops []operand, limit int) command.Reply {
	n := 0
	combine(c, intersection, ops, addScores, func(keyspace.Scored) bool { n++; return n != limit })
	return command.Int(int64(n))
}
