package redis_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/testdata/long"
)

// Somebody reads as a whole what is larger than a reply may be, or names one large
// value again and again: he is told so before it takes the memory, and what he
// wanted to take away is still there.
func TestRepliesHaveABound(t *testing.T) {
	long.Test(t)
	o := newOurs()
	value := bytes.Repeat([]byte("v"), keyspace.MaxValue)
	const n = keyspace.MaxReply/keyspace.MaxValue + 1
	err := o.state.Write(func(tx *keyspace.Tx) error {
		if err := tx.Set([]byte("string"), value); err != nil {
			return err
		}
		_, err := tx.LPush([]byte("list"), false, slices.Repeat([][]byte{value}, n))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		append([]string{"MGET"}, slices.Repeat([]string{"string"}, n)...),
		{"LPOP", "list", "17"},
		{"LMPOP", "1", "list", "RIGHT", "COUNT", "17"},
	} {
		if r := o.do(args...); r.Kind != command.KindError || r.Text() != command.ErrReplyTooLarge.Error() {
			t.Errorf("%.40q answers %.100s", args, show(r))
		}
	}
	for _, tc := range []struct {
		want int64
		args []string
	}{
		{n, []string{"LLEN", "list"}},
		{1, []string{"LPOP", "list", "1"}},
	} {
		r := o.do(tc.args...)
		if got := r.Int + int64(len(r.Elems)); got != tc.want || r.Kind == command.KindError {
			t.Errorf("%q answers %.100s: %d, want %d", tc.args, show(r), got, tc.want)
		}
	}
}
