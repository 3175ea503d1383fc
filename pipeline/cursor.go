package pipeline

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

const (
	// ackSkipped is how far a cursor may lag behind when nothing was handled,
	// only passed over.
	ackSkipped = 1_000
	// ackAnyway is for how long it may: old events are removed, and a cursor
	// below them looks as if its consumer had missed some.
	ackAnyway = 24 * time.Hour
	// lookBack is how far the beginning of a new consumer is searched.
	lookBack = 10_000
	// buryAtOnce is how many dead letters go into one proposal.
	buryAtOnce = 128
	// again is the pause after something failed that should not.
	again = time.Second
)

// begin gives the durable cursor, and makes one for a new consumer; ok false:
// ctx has ended.
func (d *dispatcher) begin(ctx context.Context) (from int64, ok bool) {
	for ctx.Err() == nil {
		from, err := d.place(ctx)
		if err == nil {
			return from, true
		}
		if ctx.Err() == nil {
			d.log.Error("finding the place in the stream", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(again):
		}
	}
	return 0, false
}

// durable gives the cursor as it is stored, or else the end of the stream, and notes the epoch that this is of.
func (d *dispatcher) durable() (from int64, known bool, err error) {
	err = d.store.View(func(tx *keyspace.Tx) (err error) {
		if d.epoch, err = core.Epoch(tx); err != nil {
			return err
		}
		cursor, ok, err := core.ConsumerCursor(tx, d.site, d.consumer.Name)
		if err != nil || ok {
			from, known = cursor.Seq, ok
			return err
		}
		from, err = core.LastEvent(tx, d.site)
		return err
	})
	return from, known, err
}

func (d *dispatcher) place(ctx context.Context) (int64, error) {
	from, known, err := d.durable()
	if err != nil || known {
		return from, err
	}
	if from, err = d.birth(from); err != nil {
		return 0, err
	}
	err = d.setCursor(ctx, from)
	if err == nil {
		d.log.Info("a new consumer begins", "after", from)
	}
	return from, err
}

func (d *dispatcher) setCursor(ctx context.Context, seq int64) error {
	return d.propose(ctx, []command.Args{core.EventAck{Site: d.site, Consumer: d.consumer.Name, Seq: seq}.Args()})[0]
}

var errRestored = errors.New("the group's state was replaced: its events have other numbers now")

// propose is for commands that name events by their numbers. They are carried out in the dispatcher's
// epoch or not at all.
func (d *dispatcher) propose(ctx context.Context, commands []command.Args) []error {
	for {
		var watch command.Watch
		err := d.store.View(func(tx *keyspace.Tx) error {
			if epoch, err := core.Epoch(tx); err != nil || epoch != d.epoch {
				return cmp.Or(err, errRestored)
			}
			watch = core.WatchEpoch(tx)
			return nil
		})
		if err != nil {
			return slices.Repeat([]error{err}, len(commands))
		}
		if errs := propose(ctx, d.store, commands, watch); !errors.Is(errs[0], errOvertaken) { // else all were
			return errs
		}
	}
}

// birth looks for the event that the consumer came with, from the end of the
// stream backwards: what happened between that and now is its own.
func (d *dispatcher) birth(last int64) (int64, error) {
	if d.consumer.Begins == nil {
		return last, nil
	}
	for to := last; to > 0 && to > last-lookBack; to -= readChunk {
		events, err := d.events(max(to-readChunk, 0), readChunk)
		if err != nil {
			return 0, err
		}
		for i := len(events) - 1; i >= 0; i-- {
			if d.consumer.Begins(&events[i]) {
				return events[i].Seq, nil
			}
		}
	}
	return last, nil
}

// ackDue gives when the durable cursor is to be written; ok false: it is not.
func (d *dispatcher) ackDue() (at time.Time, ok bool) {
	behind := d.window.cursor() - d.acked
	at = d.ackAt
	if !d.handled && behind < ackSkipped && d.restAt.After(at) {
		at = d.restAt
	}
	return at, behind > 0
}

// acknowledge writes the cursor, if it is time to.
func (d *dispatcher) acknowledge(ctx context.Context, now time.Time) {
	if at, due := d.ackDue(); !due || now.Before(at) {
		return
	}
	cursor := d.window.cursor()
	d.ackAt = now.Add(d.options.AckInterval)
	if err := d.setCursor(ctx, cursor); err != nil {
		d.ackAt = now.Add(max(again, d.options.AckInterval))
		if ctx.Err() == nil {
			d.log.Warn("writing the cursor", "seq", cursor, "error", err)
		}
		return
	}
	d.acked, d.handled, d.restAt = cursor, false, now.Add(ackAnyway)
}

// doom marks the first event of a lane that is held as given up.
func (d *dispatcher) doom(l *lane, reason string) {
	l.queue[0].reason = reason
	d.doomed = append(d.doomed, l)
}

// bury keeps what was given up as dead letters; only then do its lanes go on.
func (d *dispatcher) bury(ctx context.Context, now time.Time) {
	for len(d.doomed) > 0 && !now.Before(d.buryAt) && ctx.Err() == nil {
		batch := d.doomed[:min(len(d.doomed), buryAtOnce)]
		commands := make([]command.Args, len(batch))
		for i, l := range batch {
			commands[i] = core.EventDead{Site: d.site, Consumer: d.consumer.Name, Seq: l.queue[0].event.Seq, Reason: l.queue[0].reason}.Args()
		}
		rest := append([]*lane(nil), d.doomed[len(batch):]...)
		for i, err := range d.propose(ctx, commands) {
			switch code := core.CodeOf(err); {
			case err == nil:
				d.buried(batch[i])
			case code == core.CodeNotFound:
				// The event is gone from the stream: there is nothing to keep.
				d.log.Error("an event was given up that is no longer stored", "seq", batch[i].queue[0].event.Seq, "reason", batch[i].queue[0].reason)
				d.buried(batch[i])
			default:
				rest = append(rest, batch[i])
				d.buryAt = now.Add(again)
				if ctx.Err() == nil {
					d.log.Error("keeping a dead letter", "seq", batch[i].queue[0].event.Seq, "error", err)
				}
			}
		}
		d.doomed = rest
	}
}

func (d *dispatcher) buried(l *lane) {
	d.log.Warn("a dead letter", "seq", l.queue[0].event.Seq, "type", l.queue[0].event.Type, "reason", l.queue[0].reason)
	d.counters.dead.Inc()
	d.handled = true
	d.window.finish(l)
}
