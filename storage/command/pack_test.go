package command

import (
	"bytes"
	"runtime"
	"testing"
	"unsafe"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// What is collected for a reply is an error once it is too much, and nothing more is
// added to it.
func TestWhatIsCollectedHasABound(t *testing.T) {
	p := Pack{frames: make([]byte, keyspace.MaxReply)}
	if p.Full() {
		t.Error("a pack is full that just fits")
	}
	p.frames = make([]byte, keyspace.MaxReply+1)
	p.Bulk([]byte("more"))
	if _, err := p.Array(nil); err != ErrReplyTooLarge || len(p.frames) != keyspace.MaxReply+1 {
		t.Errorf("a full pack has %d bytes and gives %v", len(p.frames), err)
	}
	if _, err := p.Map(ErrWrongType); err != ErrWrongType {
		t.Errorf("what went wrong before is %v", err)
	}

	var numbers List
	numbers.Add(Array(make([]Reply, 1000)...))
	if takes := 1000 * int(unsafe.Sizeof(Reply{})); numbers.size < takes*7/8 {
		t.Errorf("elements that take %d bytes count as %d", takes, numbers.size)
	}

	half := Reply{Kind: KindBulk, Str: make([]byte, keyspace.MaxReply/2)}
	var l List
	if !l.Add(half) {
		t.Error("a list is full that is half full")
	}
	if l.Add(Array(half)) || l.Add(Int(1)) || l.Len() != 2 {
		t.Errorf("a full list takes more: %d elements", l.Len())
	}
	if _, err := l.Pairs(nil); err != ErrReplyTooLarge {
		t.Errorf("a full list gives %v", err)
	}
}

func TestALongPackTakesLittleMoreThanTwiceItsLength(t *testing.T) {
	var elements [][]byte
	for i := range 2000 {
		elements = append(elements, bytes.Repeat([]byte{byte(i)}, i*7919%10_000))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var p Pack
	for _, e := range elements {
		p.Bulk(e)
	}
	r, _ := p.Array(nil)
	runtime.ReadMemStats(&after)
	if took := int(after.TotalAlloc - before.TotalAlloc); took > len(r.Str)*5/2 {
		t.Errorf("%d bytes have taken %d", len(r.Str), took)
	}
	got := r.Unpacked().Elems
	for i, want := range elements {
		if !bytes.Equal(got[i].Str, want) {
			t.Fatalf("element %d is another one", i)
		}
	}
}
