package storage

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// A checkpoint is quick with its journal, slow with its rows, and has garbage to remove after them.
// Writers who take whatever their ration allows get something in each second, and nearly all in the end.
func TestTheRoomLastsUntilACheckpointHasEnded(t *testing.T) {
	const room, write, rows, tick = 100 << 20, 50 << 10, 300_000, 100 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		db := &DB{opt: Options{OverlayBudget: room, OverlayHard: room}}
		db.pace.begin(rows)
		db.pace.skip(0)
		last := time.Now()
		for i := range 330 {
			if time.Sleep(tick); i < 10 {
				db.pace.journalled(rows / 10)
			} else if i < 310 {
				db.pace.filed(rows / 300)
			}
			for since, bytes := last, int64(write); !db.OverRation(bytes, time.Since(since)); bytes += write {
				db.overlayBytes.Store(db.activeBytes.Add(write))
				if last = time.Now(); db.OverlayBytes() > room {
					t.Fatalf("there is no room after %v", time.Duration(i)*tick)
				}
			}
			if time.Since(last) > time.Second {
				t.Fatalf("writers stand still after %v", time.Duration(i)*tick)
			}
		}
		if db.pace.end(); db.OverlayBytes() < room*9/10 || db.OverRation(room, tick) {
			t.Errorf("they got %d MB; they wait for a checkpoint that is done: %v", db.OverlayBytes()>>20, db.OverRation(room, tick))
		}
	})
}

// But the log is carried out again without regard to it.
func TestThereAreRationsBesideTheRestOfACheckpoint(t *testing.T) {
	const room = 1 << 20
	reached, goOn := make(chan struct{}), make(chan struct{})
	db := openDB(t, unfinished(t), Options{OverlayBudget: room / 2, OverlayHard: room, steps: steps{rows: 4}, Crash: func(point string) {
		if point == "checkpoint-step" && !isClosed(reached) {
			close(reached)
			<-goOn
		}
	}})
	defer db.Close()
	defer close(goOn)
	<-reached
	b := db.Begin()
	b.Set([]byte("large"), make([]byte, room*3/4))
	b.Commit(State{Index: 3})
	if rationed, outrun := db.OverRation(room, 0), db.Outrun(0); !rationed || outrun {
		t.Errorf("there is a ration: %v; writers outrun the checkpoint: %v", rationed, outrun)
	}
}

// After a flush, half of what a checkpoint does comes behind its rows.
func TestGarbageThatWasLeftCountsAsWorkOfACheckpoint(t *testing.T) {
	const rows = 100
	var db *DB
	var parts []float64
	db = tempDB(t, Options{GarbageBudget: rows, CompactBytes: -1, light: true, steps: steps{rows: rows / 2}, Crash: func(point string) {
		if done, total := db.pace.progress(); point == "checkpoint-step" || point == "checkpoint-rows-written" {
			parts = append(parts, float64(done)/float64(total))
		}
	}})
	for i := range 3 * rows {
		set(db, 1, fmt.Sprint("hobject01", i), "v")
	}
	checkpoint(t, db)
	set(db, 2, "gobject01", "h")
	checkpoint(t, db)
	set(db, 3, many(0, rows, "v")...)
	checkpoint(t, db)
	if last := parts[len(parts)-2:]; last[0] > 0.6 || last[1] < 0.8 {
		t.Errorf("behind its rows and behind the garbage it has done %.2f", last)
	}
}
