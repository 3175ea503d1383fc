package wire

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
)

// Each kind of reply as clients of either protocol see it on the wire.
func TestReplies(t *testing.T) {
	one, two := command.Int(1), command.BulkString("b")
	for _, tc := range []struct {
		reply        command.Reply
		resp2, resp3 string
	}{
		{command.Null(), "$-1\r\n", "_\r\n"},
		{command.NullArray(), "*-1\r\n", "_\r\n"},
		{command.OK, "+OK\r\n", "+OK\r\n"},
		{command.Fail(command.Errorf("ERR", "a\r\nb")), "-ERR a  b\r\n", "-ERR a  b\r\n"},
		{command.Simple("a\nb"), "+a b\r\n", "+a b\r\n"},
		{command.Int(math.MinInt64), ":-9223372036854775808\r\n", ":-9223372036854775808\r\n"},
		{command.BulkString("a\r\n\x00"), "$4\r\na\r\n\x00\r\n", "$4\r\na\r\n\x00\r\n"},
		{command.BulkString(""), "$0\r\n\r\n", "$0\r\n\r\n"},
		{command.Double(1.5), "$3\r\n1.5\r\n", ",1.5\r\n"},
		{command.Double(0.1), "$19\r\n0.10000000000000001\r\n", ",0.10000000000000001\r\n"},
		{command.Double(1e20), "$5\r\n1e+20\r\n", ",1e+20\r\n"},
		{command.Double(3), "$1\r\n3\r\n", ",3\r\n"},
		{command.Double(math.Inf(-1)), "$4\r\n-inf\r\n", ",-inf\r\n"},
		{command.Double(math.Inf(1)), "$3\r\ninf\r\n", ",inf\r\n"},
		{command.Reply{Kind: command.KindBool, Int: 1}, ":1\r\n", "#t\r\n"},
		{command.Reply{Kind: command.KindBool}, ":0\r\n", "#f\r\n"},
		{command.Array(), "*0\r\n", "*0\r\n"},
		{command.Array(one, command.Array(two)), "*2\r\n:1\r\n*1\r\n$1\r\nb\r\n", "*2\r\n:1\r\n*1\r\n$1\r\nb\r\n"},
		{command.Map(two, one), "*2\r\n$1\r\nb\r\n:1\r\n", "%1\r\n$1\r\nb\r\n:1\r\n"},
		{command.Set(one, two), "*2\r\n:1\r\n$1\r\nb\r\n", "~2\r\n:1\r\n$1\r\nb\r\n"},
		{command.Pairs(two, one), "*2\r\n$1\r\nb\r\n:1\r\n", "*1\r\n*2\r\n$1\r\nb\r\n:1\r\n"},
		{command.KeyTable(two, one), "*1\r\n*2\r\n$1\r\nb\r\n:1\r\n", "%1\r\n$1\r\nb\r\n:1\r\n"},
		{command.Verbatim("text\n"), "$5\r\ntext\n\r\n", "=9\r\ntxt:text\n\r\n"},
	} {
		if got := string(AppendReply(nil, tc.reply, RESP2)); got != tc.resp2 {
			t.Errorf("RESP2: %+v is %q, want %q", tc.reply, got, tc.resp2)
		}
		if got := string(AppendReply(nil, tc.reply, RESP3)); got != tc.resp3 {
			t.Errorf("RESP3: %+v is %q, want %q", tc.reply, got, tc.resp3)
		}
	}
	push := []command.Reply{two, one}
	if got := string(AppendPush(nil, push, RESP2)); got != "*2\r\n$1\r\nb\r\n:1\r\n" {
		t.Errorf("RESP2: a push is %q", got)
	}
	if got := string(AppendPush(nil, push, RESP3)); got != ">2\r\n$1\r\nb\r\n:1\r\n" {
		t.Errorf("RESP3: a push is %q", got)
	}
}

// What is packed is written as the same elements one by one, and can be unpacked.
func TestPacked(t *testing.T) {
	b := func(s string) command.Reply { return command.BulkString(s) }
	var flat, nested command.Pack
	for _, s := range []string{"a", "", "two\r\nlines", "d"} {
		flat.Bulk([]byte(s))
	}
	nested.Group(2)
	nested.Bulk([]byte("id"))
	nested.Group(0)
	nested.Group(2)
	nested.Bulk([]byte("id2"))
	nested.Group(1)
	nested.Bulk([]byte("f"))
	whole := func(r command.Reply, err error) command.Reply {
		if err != nil {
			t.Error(err)
		}
		return r
	}
	elems := []command.Reply{b("a"), b(""), b("two\r\nlines"), b("d")}
	var none command.Pack
	for _, tc := range []struct{ packed, plain command.Reply }{
		{whole(flat.Array(nil)), command.Array(elems...)},
		{whole(flat.Set(nil)), command.Set(elems...)},
		{whole(flat.Map(nil)), command.Map(elems...)},
		{whole(none.Map(nil)), command.Map()},
		{whole(nested.Array(nil)), command.Array(command.Array(b("id"), command.Array()), command.Array(b("id2"), command.Array(b("f"))))},
		{command.Array(b("0"), whole(flat.Array(nil))), command.Array(b("0"), command.Array(elems...))},
	} {
		for _, proto := range []int{RESP2, RESP3} {
			packed, plain := AppendReply(nil, tc.packed, proto), AppendReply(nil, tc.plain, proto)
			if !bytes.Equal(packed, plain) {
				t.Errorf("RESP%d: packed %q, plain %q", proto, packed, plain)
			}
			if unpacked := AppendReply(nil, tc.packed.Unpacked(), proto); !bytes.Equal(unpacked, plain) {
				t.Errorf("RESP%d: unpacked %q, plain %q", proto, unpacked, plain)
			}
		}
	}
}

// A buffer of that length need not grow, and does not hide much that nobody counts.
func TestLengthIsALittleMoreThanAReplyHas(t *testing.T) {
	for _, element := range []command.Reply{
		command.Int(0), command.Int(-12345), command.Null(), command.BulkString(""), command.BulkString(strings.Repeat("v", 1000)), command.Double(1234.5),
		command.Array(command.BulkString("field"), command.BulkString("value")),
	} {
		r := command.Array(slices.Repeat([]command.Reply{element}, 1000)...)
		if got, has := Length(&r), len(AppendReply(nil, r, RESP2)); got < has || got > 2*has {
			t.Errorf("%d bytes are told for %d, of %q", got, has, AppendReply(nil, element, RESP2))
		}
	}
}
