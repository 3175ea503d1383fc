package redis

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

func sortCommands() []entry {
	const options = "key [BY pattern] [LIMIT offset count] [GET pattern …] [ASC|DESC] [ALPHA]"
	return []entry{
		{"SORT", -2, write, oneKey, "1.0.0", options + " [STORE destination]", "Gives or stores the elements of a list, set or sorted set in order.", sortElements(false)},
		{"SORT_RO", -2, read, oneKey, "7.0.0", options, "Gives the elements of a list, set or sorted set in order.", sortElements(true)},
	}
}

var (
	errLookedUp = command.Errorf("ERR", "BY and GET stand for more than 64 MB, or GET for more than 1048576 values")
	errSorted   = command.Errorf("ERR", "more than 2097152 elements are not sorted for a reply: keep them in a sorted set, or STORE them")
)

// sorting is what SORT is asked for.
type sorting struct {
	by, store     []byte // nil: none
	get           [][]byte
	offset, count int64 // count < 0: all
	desc, alpha   bool
	byAt          int  // the place of by among the options
	anyStarless   bool // the pattern of some BY has no star
	found         int  // bytes that BY and GET have found
}

func parseSorting(args [][]byte, readOnly bool) (s sorting, err error) {
	s.count = -1
	for i := 0; i < len(args); i++ {
		more := len(args) - i - 1
		switch a := args[i]; {
		case is(a, "ASC"):
			s.desc = false
		case is(a, "DESC"):
			s.desc = true
		case is(a, "ALPHA"):
			s.alpha = true
		case is(a, "LIMIT") && more >= 2:
			if s.offset, err = intArg(args[i+1]); err != nil {
				return s, err
			}
			if s.count, err = intArg(args[i+2]); err != nil {
				return s, err
			}
			i += 2
		case !readOnly && is(a, "STORE") && more >= 1:
			i++
			s.store = args[i]
		case is(a, "BY") && more >= 1:
			i++
			s.by, s.byAt = args[i], i
			s.anyStarless = s.anyStarless || starless(s.by)
		case is(a, "GET") && more >= 1:
			i++
			s.get = append(s.get, args[i])
		default:
			return s, command.ErrSyntax
		}
	}
	return s, nil
}

// starless says whether a pattern of BY is the same for all elements: they are not sorted then.
func starless(pattern []byte) bool { return !bytes.ContainsRune(pattern, '*') }

// rewriteSort empties the pattern of the last BY if one before it has no star. Redis does not sort then; in the
// log the last one alone counts, and what an entry does must stay as it is.
func rewriteSort(args [][]byte) [][]byte {
	s, err := parseSorting(args[2:], false)
	if err != nil || !s.anyStarless || starless(s.by) {
		return args
	}
	args = slices.Clone(args)
	args[2+s.byAt] = []byte{}
	return args
}

// lookUp gives what a pattern of BY or GET stands for: "#" the element itself,
// "name:*" the string at a key, "name:*->field" a field of a hash. Keys that
// clients must not read do not exist here.
func lookUp(c *command.Call, pattern, element []byte) (value []byte, ok bool) {
	if string(pattern) == "#" {
		c.Keep(len(element))
		return element, true
	}
	key, field, ok := target(pattern, element)
	if !ok {
		return nil, false
	}
	c.NextKey()
	var err error
	if field != nil {
		value, ok, err = c.HGet(key, field)
	} else {
		value, ok, err = c.Get(key)
	}
	return value, ok && err == nil
}

// target is where lookUp looks, if anywhere; field is nil for a string.
func target(pattern, element []byte) (key, field []byte, ok bool) {
	before, behind, ok := bytes.Cut(pattern, []byte("*"))
	if !ok {
		return nil, nil, false
	}
	if i := bytes.Index(behind, []byte("->")); i >= 0 && i+2 < len(behind) {
		behind, field = behind[:i], behind[i+2:]
	}
	key = slices.Concat(before, element, behind)
	return key, field, !IsHidden(key)
}

// loadTargets is keyspace.Tx.LoadAhead for who looks all patterns up for the first element, then for the second.
func loadTargets(c *command.Call, i int, elements [][]byte, patterns ...[]byte) {
	c.LoadAhead(i, len(elements)*len(patterns), func(wanted []keyspace.Wanted, i int) []keyspace.Wanted {
		pattern, element := patterns[i%len(patterns)], elements[i/len(patterns)]
		if len(pattern)+len(element) > keyspace.MaxKey { // either may have megabytes
			return wanted
		}
		key, field, ok := target(pattern, element)
		if !ok {
			return wanted
		}
		w := keyspace.Wanted{DB: c.DB(), Key: key}
		if field != nil {
			w.Elements = [][]byte{field}
		}
		return append(wanted, w)
	})
}

// find is lookUp, until it has found too much.
func (s *sorting) find(c *command.Call, pattern, element []byte) (value []byte, ok bool, err error) {
	c.Work(1 + len(pattern)/keyspace.StepsOfARow)
	value, ok = lookUp(c, pattern, element)
	if s.found += len(value); s.found > maxAgainBytes {
		err = errLookedUp
	}
	return value, ok, err
}

// elementsOf gives the first elements of a list, set or sorted set as they are kept, or from the last
// one on if reverse; most negative: all. Of a list or sorted set it skips some first.
func (s *sorting) elementsOf(c *command.Call, key []byte, reverse bool, skip, most int64) (out [][]byte, err error) {
	tooMany := false
	add := func(e []byte) bool {
		if most >= 0 && int64(len(out)) >= most {
			return false
		}
		if tooMany = s.store == nil && len(out) == mostGathered; tooMany {
			return false
		}
		c.Hold(2, len(e)) // and a sortItem
		out = append(out, e)
		return true
	}
	switch c.Type(key) {
	case keyspace.None:
	case keyspace.List:
		from, n := skip, int64(math.MaxInt64)
		if reverse && skip > 0 {
			length, _ := c.LLen(key) // it is a list
			from, n = 0, length-skip
		}
		err = c.LEach(key, from, n, reverse, add)
	case keyspace.Set:
		err = c.SEach(key, add)
	case keyspace.ZSet:
		all := keyspace.ZRange{From: keyspace.ScoreEdge(math.Inf(-1), false), To: keyspace.ScoreEdge(math.Inf(1), true)}
		err = c.ZEachIn(key, all, skip, reverse, func(m []byte, _ float64) bool { return add(m) })
	default:
		err = command.ErrWrongType
	}
	if tooMany {
		return nil, errSorted
	}
	return out, err
}

// sortItem is an element and what it is ordered by.
type sortItem struct {
	element, text []byte
	known         bool // text is there
	score         float64
}

// sortNumber reads a number as C does: nothing is 0, what follows a zero byte
// does not count.
func sortNumber(b []byte) (float64, bool) {
	if i := bytes.IndexByte(b, 0); i >= 0 {
		b = b[:i]
	}
	if len(b) == 0 {
		return 0, true
	}
	return parseFloat([]byte(strings.TrimLeft(string(b), " \t\n\v\f\r")))
}

// order sorts the elements.
func (s *sorting) order(c *command.Call, elements [][]byte) error {
	if s.alpha && s.by == nil {
		slices.SortFunc(elements, bytes.Compare)
		if s.desc {
			slices.Reverse(elements)
		}
		return nil
	}
	items := make([]sortItem, len(elements))
	for i, e := range elements {
		it := sortItem{element: e, text: e, known: true}
		if s.by != nil {
			loadTargets(c, i, elements, s.by)
			var err error
			if it.text, it.known, err = s.find(c, s.by, e); err != nil {
				return err
			}
		}
		if !s.alpha && it.known {
			var ok bool
			if it.score, ok = sortNumber(it.text); !ok {
				return command.Errorf("ERR", "One or more scores can't be converted into double")
			}
		}
		items[i] = it
	}
	slices.SortFunc(items, func(a, b sortItem) int {
		n := a.compare(&b, s.alpha)
		if s.desc {
			return -n
		}
		return n
	})
	for i := range items {
		elements[i] = items[i].element
	}
	return nil
}

func (it *sortItem) compare(o *sortItem, alpha bool) int {
	switch {
	case alpha && it.known && o.known:
		if n := bytes.Compare(it.text, o.text); n != 0 {
			return n
		}
	case alpha && it.known:
		return 1
	case alpha && o.known:
		return -1
	case it.score < o.score:
		return -1
	case it.score > o.score:
		return 1
	}
	return bytes.Compare(it.element, o.element)
}

// limit gives the elements that LIMIT leaves.
func (s *sorting) limit(elements [][]byte) [][]byte {
	n := int64(len(elements))
	from := min(max(s.offset, 0), n)
	to := n
	if s.count >= 0 {
		to = min(n, from+min(s.count, n))
	}
	return elements[from:to]
}

// last is how many elements LIMIT has to be given; negative: all.
func (s *sorting) last() int64 {
	if s.count < 0 || s.offset > math.MaxInt64-s.count {
		return -1
	}
	return max(s.offset, 0) + s.count
}

func sortElements(readOnly bool) handler {
	return func(c *command.Call, args [][]byte) (command.Reply, error) {
		s, err := parseSorting(args[2:], readOnly)
		if err != nil {
			return command.Reply{}, err
		}
		if s.store != nil {
			defer c.Borrow()()
		}
		unsorted := s.by != nil && starless(s.by)
		if unsorted && s.store != nil && c.Type(args[1]) == keyspace.Set {
			unsorted, s.by, s.alpha = false, nil, true // stored must be the same on every node
		}
		if unsorted {
			var skip int64
			if !c.MayChange() && c.Type(args[1]) != keyspace.Set { // what a write passes is part of the log's meaning
				skip, s.offset = max(s.offset, 0), 0
			}
			elements, err := s.elementsOf(c, args[1], s.desc, skip, s.last())
			if err != nil {
				return command.Reply{}, err
			}
			return s.answer(c, s.limit(elements))
		}
		elements, err := s.elementsOf(c, args[1], false, 0, -1)
		if err != nil {
			return command.Reply{}, err
		}
		if err := s.order(c, elements); err != nil {
			return command.Reply{}, err
		}
		return s.answer(c, s.limit(elements))
	}
}

// answer gives or stores what GET says of the elements.
func (s *sorting) answer(c *command.Call, elements [][]byte) (command.Reply, error) {
	switch {
	case len(s.get) == 0 && s.store != nil:
		return s.keep(c, elements)
	case len(s.get) == 0:
		return pack(elements).Array(nil)
	case len(elements)*len(s.get) > maxAgain:
		return command.Reply{}, errLookedUp
	}
	c.Keep(len(elements) * len(s.get) * command.ReplyBytes)
	out := make([]command.Reply, 0, len(elements)*len(s.get))
	for _, e := range elements {
		for _, pattern := range s.get {
			loadTargets(c, len(out), elements, s.get...)
			v, ok, err := s.find(c, pattern, e)
			if err != nil {
				return command.Reply{}, err
			}
			out = append(out, bulkOrNull(v, ok))
		}
	}
	if s.store == nil {
		return command.Array(out...), nil
	}
	stored := make([][]byte, len(out))
	for i, r := range out {
		stored[i] = r.Str // of what is absent: empty
	}
	return s.keep(c, stored)
}

// keep stores a list.
func (s *sorting) keep(c *command.Call, elements [][]byte) (command.Reply, error) {
	c.Delete(s.store)
	n, err := c.LPush(s.store, false, elements)
	return command.Int(n), err
}
