package resp

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/parlorchat/parlor/storage/command"
)

// What a write answers is in memory before anybody knows its size, and cannot be thrown away and made again: the job
// that LPOP gives is nowhere else. So writes that answer with data are taken to answer as much as those before them,
// of this connection or of this command, and pass the exit (exit.go) before they are sent to the log. A pipeline
// of them goes in parts. Where nothing is known yet much is expected, and soon less (slow start, RFC 5681).
// The same holds for the reads of a transaction that writes, unless they were tried before (ride.go): the list that
// LRANGE gives beside a DEL is nowhere else either.

const (
	// firstOfCommand and firstOfSession are the bytes of a reply that are expected at first. The one is
	// against a crowd that comes at once, the other against a pipeline beside many with short replies.
	firstOfCommand = 4 << 20
	firstOfSession = longReply / 16
	// firstOfRead is firstOfCommand for such a read, which may answer all of a key.
	firstOfRead = mostForecast
	// slightReply is up to how many bytes a reply counts as none.
	slightReply = 128
	// mostForecast is how many bytes are claimed at most for several commands, unless one of them is expected to answer more.
	mostForecast = 64 << 20
)

// answerForm says which calls of a write answer with data.
type answerForm uint8

const (
	answersNever answerForm = iota
	answersAlways
	answersWithGet
)

func answerFormOf(name string) answerForm {
	switch name {
	case "SET":
		return answersWithGet
	case "GETSET", "GETDEL", "GETEX", "HGETDEL", "HGETEX", "LPOP", "RPOP", "LMPOP", "LMOVE", "RPOPLPUSH",
		"SPOP", "ZPOPMIN", "ZPOPMAX", "ZMPOP", "XREADGROUP", "XCLAIM", "XAUTOCLAIM":
		return answersAlways
	}
	if popFormOf(name) != nil {
		return answersAlways
	}
	return answersNever
}

// answersData says whether the item is a write that answers with data, or a read that is taken for one.
func (it *item) answersData() bool {
	if it.entry == nil || it.entry.answers == answersNever {
		return it.untried
	}
	return it.entry.answers == answersAlways ||
		slices.ContainsFunc(it.args[3:], func(arg []byte) bool { return bytes.EqualFold(arg, []byte("GET")) })
}

// forecastReads is for a transaction that writes, and goes to the log although its reads were not found short.
func (t *transaction) forecastReads() {
	for i := range t.queue {
		it := &t.queue[i]
		it.untried = it.entry.local == nil && !it.writes()
	}
}

// eachAnswering calls fn with the writes that answer with data, those in transactions too.
func eachAnswering(items []item, fn func(*item)) {
	for i := range items {
		switch it := &items[i]; {
		case it.tx != nil:
			eachAnswering(it.tx.queue, fn)
		case it.answersData():
			fn(it)
		}
	}
}

// forecast is how many bytes of data the writes among items, and the reads that go with them, are expected to answer.
func (r *run) forecast(items []item) (bytes int) {
	bytes = expected(items)
	eachAnswering(items, func(it *item) {
		one := max(r.answered, int(it.entry.answered.Load()))
		bytes = max(min(bytes+one, mostForecast), bytes, one)
	})
	return bytes
}

// expected is the part of the reads in it, as ride.takes has found it.
func expected(items []item) (bytes int) {
	for i := range items {
		if bytes += items[i].expects; items[i].tx != nil {
			bytes += expected(items[i].tx.queue)
		}
	}
	return bytes
}

// learn is told of writes that have their replies.
func (r *run) learn(items []item) {
	sum, n := 0, 0
	eachAnswering(items, func(it *item) {
		if it.reply.Kind != command.KindError {
			sum, n = sum+it.reply.Size(), n+1
		}
	})
	if n == 0 {
		return
	}
	latest := trend{mean: sum / n, slight: slightReply}
	r.answered = latest.after(r.answered)
	eachAnswering(items, func(it *item) { latest.share(&it.entry.answered) })
}

// trend is what some commands have come to. A forecast believes in more at once, and in less step by step.
type trend struct {
	mean   int
	slight int           // up to which it counts as nothing
	last   *atomic.Int64 // that has had its step
}

// after gives the forecast that follows another one.
func (t *trend) after(before int) int {
	if next := max(t.mean, before/4); next > t.slight {
		return next
	}
	return 0
}

// share changes the forecast that all connections have of a command, once for those in a row.
func (t *trend) share(forecast *atomic.Int64) {
	if before := int(forecast.Load()); forecast != t.last && t.after(before) != before {
		forecast.Store(int64(t.after(before)))
	}
	t.last = forecast
}

// affordable says how many items, from the first on, are expected to answer no more than one long
// reply. The first write that answers with data is always among them.
func (r *run) affordable(items []item) int {
	sum := 0
	for i := range items {
		bytes := r.forecast(items[i : i+1])
		if sum > 0 && bytes > 0 && sum+bytes > longReply {
			return i
		}
		sum += bytes
	}
	return len(items)
}

// awaitRoomFor is keepPace before writes are sent to the log.
func (s *session) awaitRoomFor(writes []item) {
	bytes := s.run.forecast(writes)
	if bytes < fewReplies {
		s.keepPace(0)
		return
	}
	s.depart()
	s.awaitExit(bytes)
}

// proposeIfRoom is run.propose for a call that blocks, and so must go on looking out for the end of its time
// and of its client. Without room its reply is BUSY, and it stands in line at the exit.
func (s *session) proposeIfRoom(items []item, taken func()) {
	if bytes := s.run.forecast(items); bytes >= fewReplies && !s.tryExit(bytes) {
		s.joinLine(bytes)
		items[0].reply = command.Fail(command.ErrBusy)
		return
	}
	s.run.propose(items, taken)
}
