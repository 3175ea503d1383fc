package api

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// frame is one event, or one whisper, encoded once for all who get it.
type frame struct {
	event *core.Event // what tells who may see it; nil: a whisper
	body  []byte      // JSON object
}

// newFrame encodes an event. What the ring holds on to is small: of the data
// only what ForAgent looks at stays beside the body.
func newFrame(e *core.Event) *frame {
	kept := *e
	if e.Type != core.EventAgentMessage {
		kept.Data = nil
	}
	return &frame{event: &kept, body: encode(e)}
}

// frameList is frames with the bytes of their bodies.
type frameList struct {
	frames []*frame
	bytes  int
}

func (l *frameList) add(fr *frame) { l.frames, l.bytes = append(l.frames, fr), l.bytes+len(fr.body) }

// addWithin adds a frame if it is the first, or all have no more than so many bytes then, and says so.
func (l *frameList) addWithin(fr *frame, most int) bool {
	fits := len(l.frames) == 0 || l.bytes+len(fr.body) <= most
	if fits {
		l.add(fr)
	}
	return fits
}

// encode gives v as JSON. The values of this package always encode.
func encode(v any) []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		panic("api: encoding an answer: " + err.Error())
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// encode gives the object that long-poll and WebSocket carry.
func (d delivery) encode() []byte {
	size := 64 + len(d.at.epoch)
	for _, fr := range d.frames {
		size += len(fr.body) + 1
	}
	dst := append(make([]byte, 0, size), `{"epoch":`...)
	dst = append(dst, encode(d.at.epoch)...)
	dst = append(dst, `,"seq":`...)
	dst = strconv.AppendInt(dst, d.at.seq, 10)
	dst = append(dst, `,"reset":`...)
	dst = strconv.AppendBool(dst, d.reset)
	dst = append(dst, `,"frames":[`...)
	for i, fr := range d.frames {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, fr.body...)
	}
	return append(dst, ']', '}')
}

// isEventsKey says whether a key is the event stream of some site.
func isEventsKey(key string) bool {
	return strings.HasPrefix(key, "site:") && strings.HasSuffix(key, ":events")
}

// readPosition gives the newest position in a site's stream.
func readPosition(tx *keyspace.Tx, site string) (position, error) {
	epoch, err := core.Epoch(tx)
	if err != nil {
		return position{}, err
	}
	last, err := core.LastEvent(tx, site)
	return position{epoch: epoch, seq: last}, err
}

// One View passes so many events at most, and is over when it has passed so many bytes of their data.
const (
	readAtOnce = 128
	readBytes  = 1 << 20
)

// readEvents gives those of the next events after a position that are wanted, until their data fill room
// bytes, and the last seq that it has passed: the position's if the next one is not there.
func readEvents(tx *keyspace.Tx, site string, after int64, room int, wanted func(*core.Event) bool) (events []core.Event, last int64, err error) {
	last, passed := after, 0
	err = core.EachEvent(tx, site, after, func(e core.Event) bool {
		if e.Seq != last+1 {
			return false
		}
		last, passed = e.Seq, passed+len(e.Data)
		if wanted(&e) {
			e.Data = bytes.Clone(e.Data)
			events, room = append(events, e), room-len(e.Data)
		}
		return room > 0 && last-after < readAtOnce && passed < readBytes
	})
	return events, last, err
}
