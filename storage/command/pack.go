package command

import (
	"bytes"
	"strconv"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// Pack collects many bulk strings and numbers for a Reply: side by side, as clients of
// either protocol get them, at a fraction of what a Reply for each would take.
// The zero Pack is empty. What is added is copied, until it is too much for a reply.
type Pack struct {
	// A long one is in pieces until it is done. One slice that grows takes five times its length on the way, faster
	// than the garbage is collected.
	pieces [][]byte
	before int    // bytes in them
	frames []byte // behind them
	n      int64
}

const (
	packedElement = 24        // bytes that one is expected to take
	packedAhead   = 4 << 10   // most that is taken for those expected
	packedPiece   = 128 << 10 // from how many on they are put aside
)

// NewPack gives an empty Pack for about so many elements.
func NewPack(elements int64) Pack {
	return Pack{frames: make([]byte, 0, min(max(elements, 0)*packedElement, packedAhead))}
}

// Full says that there is more than a reply may hold: whoever walks may stop.
func (p *Pack) Full() bool { return p.before+len(p.frames) > keyspace.MaxReply }

// Bulk adds an element.
func (p *Pack) Bulk(b []byte) {
	if p.Full() {
		return
	}
	if len(p.frames) >= packedPiece {
		p.pieces, p.before = append(p.pieces, bytes.Clone(p.frames)), p.before+len(p.frames)
		p.frames = p.frames[:0]
	}
	p.header('$', int64(len(b)))
	p.frames = append(append(p.frames, b...), '\r', '\n')
	p.n++
}

// Int adds a number.
func (p *Pack) Int(n int64) {
	p.header(':', n)
	p.n++
}

// Group makes one element, an array, of the next n.
func (p *Pack) Group(n int) {
	p.header('*', int64(n))
	p.n -= int64(n) - 1
}

func (p *Pack) header(kind byte, n int64) {
	p.frames = strconv.AppendInt(append(p.frames, kind), n, 10)
	p.frames = append(p.frames, '\r', '\n')
}

// Len is how many elements there are.
func (p *Pack) Len() int64 { return p.n }

// Array is what was collected as an ordered list, unless err, which came of
// collecting it, says why there is none, or it is too much. The Pack must not be
// used any more.
func (p *Pack) Array(err error) (Reply, error) { return p.reply(KindArray, err) }

// Set is what was collected as a list without order.
func (p *Pack) Set(err error) (Reply, error) { return p.reply(KindSet, err) }

// Map is what was collected as keys and values in turn.
func (p *Pack) Map(err error) (Reply, error) { return p.reply(KindMap, err) }

func (p *Pack) reply(kind Kind, err error) (Reply, error) {
	if err == nil && p.Full() {
		err = ErrReplyTooLarge
	}
	if err != nil {
		return Reply{}, err
	}
	if p.pieces != nil {
		p.frames, p.pieces = bytes.Join(append(p.pieces, p.frames), nil), nil
	}
	return Reply{Kind: kind, Int: p.n, Str: p.frames}, nil
}

// List collects elements of any kind for a Reply, as Pack does bulk strings.
type List struct {
	elems []Reply
	size  int
}

const (
	// listedSize is about the memory of an element besides its bytes: a List of short ones takes far more than is sent.
	listedSize = 64
	mostListed = keyspace.MaxReply / listedSize
)

// NewList gives an empty List with room for so many elements.
func NewList(elements int) List { return List{elems: make([]Reply, 0, min(elements, mostListed))} }

// Add adds elements, and says whether there may be more.
func (l *List) Add(elems ...Reply) (more bool) {
	if l.size > keyspace.MaxReply {
		return false
	}
	for i := range elems {
		l.size += elems[i].sizeBy(listedSize)
	}
	l.elems = append(l.elems, elems...)
	return l.size <= keyspace.MaxReply
}

// Len is how many elements there are.
func (l *List) Len() int { return len(l.elems) }

// Array is what was collected as an ordered list, unless err, which came of
// collecting it, says why there is none, or it is too much.
func (l *List) Array(err error) (Reply, error) { return l.reply(KindArray, err) }

// Pairs is what was collected as firsts and seconds in turn.
func (l *List) Pairs(err error) (Reply, error) { return l.reply(KindPairs, err) }

func (l *List) reply(kind Kind, err error) (Reply, error) {
	if err == nil && l.size > keyspace.MaxReply {
		err = ErrReplyTooLarge
	}
	if err != nil {
		return Reply{}, err
	}
	return Reply{Kind: kind, Elems: l.elems}, nil
}

// ReplyBytes is about the memory that a short Reply takes in another one.
const ReplyBytes = 128

// elementSize is what a reply counts for besides its bytes.
const elementSize = 32

// Size is roughly how many bytes a reply takes.
func (r *Reply) Size() int { return r.sizeBy(elementSize) }

func (r *Reply) sizeBy(element int) int {
	n := element + len(r.Str)
	for i := range r.Elems {
		n += r.Elems[i].sizeBy(element)
	}
	return n
}

// Len is how many elements an array, a set or a map has, of which keys and values
// count each.
func (r *Reply) Len() int64 { return r.Int + int64(len(r.Elems)) }

// Unpacked gives a reply whose elements, and theirs, are all in Elems.
func (r Reply) Unpacked() Reply {
	switch r.Kind {
	case KindArray, KindMap, KindSet, KindPairs, KindTable:
	default:
		return r
	}
	elems := make([]Reply, 0, r.Len())
	for _, e := range r.Elems {
		elems = append(elems, e.Unpacked())
	}
	for frames := r.Str; len(elems) < cap(elems); {
		var e Reply
		e, frames = unpack(frames)
		elems = append(elems, e)
	}
	return Reply{Kind: r.Kind, Elems: elems}
}

// unpack gives the first element of frames, and those after it.
func unpack(frames []byte) (e Reply, rest []byte) {
	line, rest, _ := bytes.Cut(frames, []byte("\r\n"))
	n, err := strconv.ParseInt(string(line[1:]), 10, 64)
	if err != nil {
		panic("command: a pack holds what is no frame: " + strconv.Quote(string(line)))
	}
	switch line[0] {
	case ':':
		return Int(n), rest
	case '$':
		return Reply{Kind: KindBulk, Str: rest[:n:n]}, rest[n+2:]
	}
	e = Reply{Kind: KindArray, Elems: make([]Reply, n)}
	for i := range e.Elems {
		e.Elems[i], rest = unpack(rest)
	}
	return e, rest
}
