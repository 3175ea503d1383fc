package pipeline

import (
	"context"
	"slices"
	"time"

	"github.com/parlorchat/parlor/core"
)

// keepPlace is what a dispatcher does for a consumer that is paused, until ctx ends: events
// wait for it as long as for one that fails, and hold the stream back no longer.
func (d *dispatcher) keepPlace(ctx context.Context) {
	for {
		next := d.options.Grace
		if err := d.passOld(ctx, time.Now().Add(-d.options.Horizon)); err != nil && ctx.Err() == nil {
			d.log.Warn("moving the cursor of a paused consumer", "error", err)
			next = min(next, d.options.Resync)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(next):
		}
	}
}

// passOld moves the cursor, if there is one, over the events from before a time.
func (d *dispatcher) passOld(ctx context.Context, before time.Time) error {
	from, known, err := d.durable()
	if err != nil || !known {
		return err
	}
	to, err := d.lastBefore(ctx, from, before)
	if err != nil || to == from {
		return err
	}
	if err := d.setCursor(ctx, to); err != nil {
		return err
	}
	d.log.Info("events wait no longer for a paused consumer", "after", from, "up_to", to)
	return nil
}

// lastBefore gives the last event above a cursor that is from before a time, or else the cursor.
func (d *dispatcher) lastBefore(ctx context.Context, cursor int64, before time.Time) (int64, error) {
	for ctx.Err() == nil {
		events, err := d.events(cursor, readChunk)
		if err != nil {
			return 0, err
		}
		if young := slices.IndexFunc(events, func(e core.Event) bool { return e.At >= before.UnixMilli() }); young >= 0 {
			events = events[:young]
		}
		if len(events) > 0 {
			cursor = events[len(events)-1].Seq
		}
		if len(events) < readChunk {
			return cursor, nil
		}
	}
	return 0, ctx.Err()
}
