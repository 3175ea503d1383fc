package storage

import "testing"

// tableInFile gives a table whose rows, all "old", are in its file alone.
func tableInFile(t *testing.T, rows int, opt Options) *DB {
	t.Helper()
	opt.LookedUp, opt.light = "k", true
	db := tempDB(t, opt)
	for i := range rows {
		set(db, 1, string(rowKey(i)), "old")
	}
	checkpoint(t, db)
	db.work.Wait() // who looks for garbage after it takes the lock, and popular rows wait until nobody has that
	db.mu.Lock()
	defer db.mu.Unlock()
	db.recent = newRecent(opt.LookedUp, 1<<20)
	return db
}

func wantRows(t *testing.T, db *DB, from, to int, want string) {
	t.Helper()
	for i := from; i < to; i++ {
		err := db.View(func(r Reader, _ State) error {
			if got, _ := r.Get(rowKey(i)); string(got) != want {
				t.Errorf("row %d is %q, want %q", i, got, want)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestRowsThatAreReadAgainStayInMemory(t *testing.T) {
	db := tableInFile(t, popularStep, Options{})
	for _, again := range []bool{false, true, true} {
		wantRows(t, db, 0, popularStep, "old")
		if _, kept := db.recent.get(rowKey(0)); kept != again {
			t.Errorf("read again: %v, kept: %v", again, kept)
		}
	}
}

// Between the reader who notes a row and the one who takes it over anything may happen.
func TestWhatWasReadDoesNotHideALaterWrite(t *testing.T) {
	for _, when := range []string{"checkpoint-begins", "checkpoint-rows-written", "checkpoint-published"} {
		t.Run(when, func(t *testing.T) {
			var db *DB
			db = tableInFile(t, popularStep, Options{steps: steps{rows: 1}, Crash: func(point string) {
				if point == when && db != nil {
					db.keepPopular()
				}
			}})
			db.mu.RLock() // a View, but for its end
			for i := range 2 * popularStep {
				(*live)(db).Get(rowKey(i / 2))
			}
			db.mu.RUnlock()
			set(db, 2, string(rowKey(0)), "new", string(rowKey(1)), "new")
			checkpoint(t, db)
			wantRows(t, db, 0, 2, "new")
			wantRows(t, db, 2, popularStep, "old")
		})
	}
}
