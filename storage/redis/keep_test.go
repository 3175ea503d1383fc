package redis_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// weighed are rows that reckon as a long reader's do: by the bytes that he has passed, or says that he holds.
type weighed struct {
	storage.Reader
	bytes int
}

func (w *weighed) Work(int)        {}
func (w *weighed) Holds(bytes int) { w.bytes = max(w.bytes, bytes) }

func (w *weighed) Get(key []byte) ([]byte, bool) {
	value, ok := w.Reader.Get(key)
	w.bytes += len(value)
	return value, ok
}

func (w *weighed) Ascend(from, to []byte, fn func(key, value []byte) bool) {
	w.Reader.Ascend(from, to, func(key, value []byte) bool {
		w.bytes += len(key) + len(value)
		return fn(key, value)
	})
}

// A node lets few readers have much at a time, and judges them by their rows. Each of these makes megabytes of one row.
func TestWhoAnswersFarMoreThanHeReadsSaysSo(t *testing.T) {
	t.Parallel()
	o, long := newOurs(), strings.Repeat("v", 1500)
	for _, args := range [][]string{
		{"SET", "string", long}, {"HSET", "hash", "f", long}, {"SADD", "set", long}, {"ZADD", "zset", "1", long}, {"SADD", "short", "a"},
		{"SETBIT", "bitmap", "16000000", "1"}, {"RPUSH", "one", long}, {"XADD", "stream", "1-1", "f", long},
		append([]string{"RPUSH", "names"}, slices.Repeat([]string{"string"}, 50)...),
	} {
		if err := o.do(args...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	times := strings.Repeat
	for _, line := range []string{
		"GET bitmap", "GETRANGE bitmap 0 -1", "DUMP bitmap", "MGET" + times(" string", 1000), "HMGET hash" + times(" f", 1000),
		"SRANDMEMBER set -1000", "SRANDMEMBER short -200000", "HRANDFIELD hash -1000 WITHVALUES", "ZRANDMEMBER zset -1000",
		"SORT_RO names BY nothing" + times(" GET *", 20), "SORT_RO one BY nothing" + times(" GET #", 1000),
		"SORT_RO names BY nothing" + times(" GET none*", 1000), "XREAD STREAMS" + times(" stream", 1000) + times(" 0", 1000),
	} {
		args, rows := command.New(strings.Fields(line)...), &weighed{Reader: &o.state.Rows}
		tx := keyspace.NewReader(rows, o.state.Now)
		reply, err := o.table.Find(args[0]).Run(&command.Call{Tx: tx, Now: o.state.Now, Rand: o.rand}, args)
		if size := reply.Size(); err != nil || size < 1<<20 || rows.bytes < size*3/4 {
			t.Errorf("%.40s answers %d KB, and counts for %d (%v)", line, size>>10, rows.bytes>>10, err)
		}
	}
}
