package storage

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"
	"unsafe"

	"go.etcd.io/bbolt"
)

// tree is the rows of a data file as the pages that they lie in, when a transaction began.
// The zero value has nothing that could be lacking.
type tree struct {
	mapped   []byte
	pageSize int64
	root     uint64
	cache    *pageCache
	long     *knownRows // of who reads; may be nil
}

// treeOf gives the tree of the rows, which is valid until their transaction ends or
// commits.
func treeOf(rows *bbolt.Bucket, cache *pageCache) tree {
	if cache.system == nil || rows.Root() == 0 { // 0: so few that they lie in the page that names them
		return tree{}
	}
	return tree{mapOf(rows.Tx()), int64(rows.Tx().DB().Info().PageSize), uint64(rows.Root()), cache, nil}
}

// mapOf gives the pages that a transaction has.
func mapOf(tx *bbolt.Tx) []byte {
	return unsafe.Slice(*(**byte)(unsafe.Pointer(&tx.DB().Info().Data)), tx.Size())
}

func (t *tree) cold() bool { return t.cache != nil && t.cache.cold() }

func (t *tree) doubts(key []byte) bool { return t.cache != nil && t.cache.doubts(key) }

const (
	// wholeNode is up to how many bytes a node is read as a whole. Larger ones are of up
	// to four large rows, of which only those are read that are wanted.
	wholeNode = 64 << 10
	// mostRounds is how often a reader waits for one scout: for each level of the tree, and
	// for what follows a node's first page. Pages may go as fast as they come, or never come.
	mostRounds = 32
	// mostLoaded is how many bytes are read at once for rows that will be wanted later.
	mostLoaded = 4 << 20
	// writeAhead is how many nodes are read at once for rows that are about to be written.
	writeAhead = 128
	// betweenShare is which part of what is read ahead of a walk may lie between two lacking pages, and is
	// read with them. Between the first pages of leaves that follow each other lies the rest of them.
	betweenShare = 16
	// mostNodes is how many a scout enters on one way. In a damaged tree it may have no end.
	mostNodes = 1024
)

// scout goes through a tree where bbolt is about to go. He touches nothing that is not in
// memory, and notes it instead. What makes no sense he takes for the end of his way: it is
// for the reader to find damage.
type scout struct {
	tree
	report
	lacking []span
	nodes   int    // that he has entered on this way
	trusts  bool   // see errand
	leads   *leads // likewise

	key   []byte // where he begins
	back  bool   // he goes to the rows before key; nil is behind all then
	until int64  // he goes on as long as he has passed less
	met   bool   // the row with key
}

// report is how far a scout has come.
type report struct {
	edge   []byte // the last key that a walk can go to, or that can be written; nil: he has not come to any
	passed int64  // bytes of leaves and of large rows
	damage error  // of a node that nobody else would look at, see toNeighbours
	waited bool   // for the disk
}

// errand is what a scout is sent for.
type errand struct {
	kind  errandKind
	keys  [][]byte // of toRows
	leads *leads   // where he leaves word of these, for his next round and for who reads them; may be nil
	rows  []row    // of toLeaves
	most  int64    // bytes of leaves for these, about; one is passed at least
	bytes span     // of toBytes
	key   []byte   // of the others
	ahead int64    // bytes of rows that a walk will pass, about; one row at least is
	// trusts: only of nodes larger than wholeNode is it asked whether they are in memory.
	trusts bool
}

type errandKind uint8

const (
	toRow    errandKind = iota // Get of a key
	toRows                     // … of several, as far as mostLoaded goes
	toLeaves                   // writes of rows in ascending order, likewise and as far as writeAhead goes
	toBytes                    // these, of a row that he has come to
	upward                     // a walk from the key on
	downward                   // a walk from the row before it on
)

// bring sees to it that what an errand needs is in memory, as far as that can be done. It
// is not done if the reader would have to wait and will not.
func (t *tree) bring(e errand, p patience) (r report, done bool) {
	if t.cache == nil {
		return r, true
	}
	for round := range mostRounds {
		s := scout{tree: *t, trusts: e.trusts, leads: e.leads}
		s.run(e)
		if round == 0 {
			t.cache.found(len(s.lacking) == 0)
		}
		if len(s.lacking) == 0 {
			s.waited = round > 0
			return s.report, true
		}
		if p.none {
			return r, false
		}
		lacking := joined(s.lacking, e.ahead/betweenShare)
		if p.note != nil {
			*p.note = lack{bytes.Clone(e.key), lacking}
			return r, false
		}
		t.cache.load(t.mapped, lacking, p)
		r.passed = s.passed
	}
	return r, true
}

func (s *scout) run(e errand) {
	switch e.kind {
	case toRow:
		s.toRow(e.key)
	case toRows:
		for i := 0; i < len(e.keys) && s.passed < mostLoaded; i++ {
			s.toRow(e.keys[i])
		}
	case toLeaves:
		s.until = min(e.most, mostLoaded)
		s.toLeaves(s.root, e.rows)
	case toBytes:
		s.has(e.bytes)
	default:
		s.walk(e.key, e.kind == downward, e.ahead)
	}
}

// toRow goes to a row or, if there is none, to the two that prove it (fileRows.absent).
func (s *scout) toRow(key []byte) {
	if s.leads != nil {
		if page := s.leads.seen(key, s.cache); page != 0 {
			n, _ := s.smallNode(page)
			s.pass(int64(len(n.bytes)))
			return
		}
	}
	before := len(s.lacking)
	if s.walk(key, false, 0); !s.met && len(s.lacking) == before {
		s.walk(key, true, 0)
	}
}

func (s *scout) walk(key []byte, back bool, ahead int64) {
	s.key, s.back, s.until, s.met, s.edge, s.nodes = key, back, s.passed+ahead, false, nil, 0
	s.enter(s.root)
}

// enter passes the rows of a node and of those below it, and says whether to go on.
func (s *scout) enter(page uint64) (more bool) {
	n, ok := s.node(page)
	if !ok {
		return s.pass(s.pageSize)
	}
	at := n.count
	if s.key != nil || !s.back {
		at = n.search(s.key)
	}
	if n.leaf {
		return s.passRows(&n, at)
	}
	if at == n.count || !bytes.Equal(n.key(at), s.key) {
		at = max(at-1, 0)
	}
	for i := at; i >= 0 && i < n.count; i += s.step() {
		if !s.enter(n.child(i)) {
			return false
		}
	}
	return true
}

// pass counts bytes, and says whether to go on.
func (s *scout) pass(bytes int64) (more bool) {
	s.passed += bytes
	return s.passed < s.until
}

func (s *scout) step() int {
	if s.back {
		return -1
	}
	return 1
}

// passRows passes the rows of a leaf, of which at is the first at or behind his key.
func (s *scout) passRows(n *node, at int) (more bool) {
	last := n.count - 1
	if s.back {
		at, last = at-1, 0
	}
	if at < 0 || at == n.count {
		return true
	}
	s.met = s.met || bytes.Equal(n.key(at), s.key)
	if len(n.bytes) <= wholeNode {
		if s.leads != nil && !s.back && (s.met || at > 0) { // else it takes the leaf before to prove that there is no row
			s.leads.leave(s.key, uint64(n.from/s.pageSize), at)
		}
		s.edge = n.key(last)
		return s.pass(int64(len(n.bytes)))
	}
	for i := at; i >= 0 && i < n.count; i += s.step() {
		row := n.place(i, true)
		if s.known(n.row(i)) == nil { // else its reader brings what he needs of it
			s.has(row)
		}
		s.edge = n.key(i)
		if !s.pass(row.to - row.from) {
			return false
		}
	}
	return true
}

// toLeaves passes the leaves below a node that bbolt writes anew, each as a whole, for rows in
// order: those that they belong in, and those that it joins one with of which little is left.
// It says whether the node is such a one, or above one.
func (s *scout) toLeaves(page uint64, rows []row) (dwindles bool) {
	n, ok := s.node(page)
	if !ok {
		return false
	}
	if n.leaf {
		s.passLeaf(&n)
		s.edge = rows[len(rows)-1].key
		return n.dwindles(rows, s.pageSize)
	}
	for before := -1; len(rows) > 0 && s.passed < s.until && s.nodes < writeAhead; {
		next := n.search(rows[0].key)
		if next == 0 || next < n.count && bytes.Equal(n.key(next), rows[0].key) {
			next++
		}
		below := len(rows)
		if next < n.count {
			below = max(1, sort.Search(len(rows), func(i int) bool { return bytes.Compare(rows[i].key, n.key(next)) >= 0 }))
		}
		at := next - 1
		if s.toLeaves(n.child(at), rows[:below]) {
			s.toNeighbours(&n, at, before)
			dwindles = true
		}
		rows, before = rows[below:], at
	}
	return dwindles
}

// toNeighbours goes to the nodes that bbolt may join a child of a branch with, but not to one that he has passed: the one
// before it, or the one behind if it is the first or becomes that. No row leads there, so he sees to it that they are sound.
func (s *scout) toNeighbours(branch *node, child, passed int) {
	for _, at := range [...]int{child - 1, child + 1} {
		if at < 0 || at == passed || at == branch.count {
			continue
		}
		lacking := len(s.lacking)
		if n, ok := s.node(branch.child(at)); ok && n.leaf && (at < child || child == 0) {
			s.passLeaf(&n)
		}
		if len(s.lacking) == lacking && s.damage == nil {
			_, s.damage = s.soundChild(branch, at)
		}
	}
}

func (s *scout) passLeaf(n *node) {
	if len(n.bytes) > wholeNode {
		s.has(span{n.from, n.from + int64(len(n.bytes))})
	}
	s.pass(int64(len(n.bytes)))
}

// has says whether a part of the file is in memory, and notes it if not.
func (s *scout) has(part span) bool {
	again := len(s.lacking) > 0 && s.lacking[len(s.lacking)-1] == part // as for keys that follow each other
	if part.from == part.to || !again && s.cache.system.has(s.mapped, part) {
		return true
	}
	s.lacking = append(s.lacking, part)
	return false
}

// node gives the node that begins at a page, if its keys are in memory.
func (s *scout) node(page uint64) (n node, ok bool) {
	if s.nodes++; s.nodes > mostNodes || page < 2 || page >= uint64(int64(len(s.mapped))/s.pageSize) {
		return n, false
	}
	from, seen := int64(page)*s.pageSize, s.trusts || s.cache.wasSeen(page)
	if !seen && !s.has(span{from, from + s.pageSize}) {
		return n, false
	}
	if n, ok = nodeAt(s.mapped, from, s.pageSize); !ok {
		return n, false
	}
	if size := int64(len(n.bytes)); size > wholeNode {
		return n, s.hasKeys(&n)
	} else if !seen && !s.has(span{from + s.pageSize, from + size}) {
		return n, false
	}
	if !seen {
		s.cache.see(page)
	}
	return n, true
}

// hasKeys is has for the keys of a large node, which lie between its values.
func (s *scout) hasKeys(n *node) bool {
	if heads := int64(pageHeader + n.count*elementSize); heads > s.pageSize && !s.has(span{n.from, n.from + heads}) {
		return false
	}
	all := true
	for i := range n.count {
		all = s.has(n.place(i, false)) && all
	}
	return all
}

// node is a page of a tree with those that follow it, in the map. See pages.go for what
// is in it.
type node struct {
	bytes []byte
	from  int64 // where in the file
	count int   // elements
	leaf  bool
}

// nodeAt reads the head of a node, and says whether it can be one.
func nodeAt(mapped []byte, from, pageSize int64) (n node, ok bool) {
	head, order := mapped[from:from+pageHeader], binary.NativeEndian
	flags, count, size := order.Uint16(head[8:]), int(order.Uint16(head[10:])), (int64(order.Uint32(head[12:]))+1)*pageSize
	if flags != leafFlag && flags != branchFlag || count == 0 || size > int64(len(mapped))-from || int64(pageHeader+count*elementSize) > size {
		return n, false
	}
	return node{mapped[from : from+size], from, count, flags == leafFlag}, true
}

// place says where the key of an element is in the file, or key and value; never
// outside of the node.
func (n *node) place(i int, withValue bool) span {
	at, order := pageHeader+i*elementSize, binary.NativeEndian
	head := n.bytes[at : at+elementSize]
	var value int64
	if n.leaf {
		if head = head[4:]; withValue {
			value = int64(order.Uint32(head[8:]))
		}
	}
	from, size := int64(at)+int64(order.Uint32(head)), int64(len(n.bytes))
	return span{n.from + min(from, size), n.from + min(from+int64(order.Uint32(head[4:]))+value, size)}
}

// key is what place names, with less work: searches do little else.
func (n *node) key(i int) []byte {
	from := n.bytes[pageHeader+i*elementSize:]
	head := (*[elementSize]byte)(from)[:]
	if n.leaf {
		head = head[4:]
	}
	from = from[min(uint64(binary.NativeEndian.Uint32(head)), uint64(len(from))):]
	return from[:min(uint64(binary.NativeEndian.Uint32(head[4:])), uint64(len(from)))]
}

// row gives the key of an element of a leaf, and its value with the sum.
func (n *node) row(i int) (key, stored []byte) {
	rest, order := n.bytes[pageHeader+i*elementSize:], binary.NativeEndian
	head := (*[elementSize]byte)(rest)
	cut := func(length []byte) (part []byte) {
		end := min(uint64(order.Uint32(length)), uint64(len(rest)))
		part, rest = rest[:end:end], rest[end:]
		return part
	}
	cut(head[4:])
	return cut(head[8:]), cut(head[12:])
}

// child is the page that an element of a branch points to.
func (n *node) child(i int) uint64 {
	return binary.NativeEndian.Uint64(n.bytes[pageHeader+i*elementSize+8:])
}

// search gives the first element at or behind a key; count if there is none.
func (n *node) search(key []byte) int {
	return sort.Search(n.count, func(i int) bool { return bytes.Compare(n.key(i), key) >= 0 })
}

// dwindles says whether bbolt may join a leaf with another when rows are written to it. It does
// if one was removed, and one or none is left, or less than half of a page (node.rebalance).
func (n *node) dwindles(rows []row, pageSize int64) bool {
	if !slices.ContainsFunc(rows, func(r row) bool { return r.value == nil }) {
		return false
	}
	left, size := n.count, n.place(n.count-1, true).to-n.from
	for _, r := range rows {
		if i := n.search(r.key); i < n.count && bytes.Equal(n.key(i), r.key) {
			was := n.place(i, true)
			left, size = left-1, size-(was.to-was.from+elementSize)
		}
	}
	return left <= 1 || size <= pageSize/2
}
