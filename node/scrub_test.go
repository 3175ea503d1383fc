package node

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/parlorchat/parlor/storage"
)

// On the bubble's clock reading takes no time: all that passes is rest.
func TestAPieceIsReadAtLeisureUnlessWritersPress(t *testing.T) {
	t.Parallel()
	const table, spread = 4 << 20, 2 * time.Second
	for name, c := range map[string]struct {
		value         int
		piece, budget int64
		rests         time.Duration
	}{
		"small rows":                   {value: 100, piece: table / 2, budget: 64 << 20, rests: spread},
		"large rows":                   {value: 32 << 10, piece: table / 2, budget: 64 << 20, rests: spread},
		"a table of a quarter of one":  {value: 100, piece: 4 * table, budget: 64 << 20, rests: spread / 4},
		"writers have used their room": {value: 100, piece: table / 2, budget: table},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db, err := storage.Open(t.TempDir(), storage.Options{OverlayBudget: c.budget})
				if err != nil {
					t.Fatal(err)
				}
				defer db.Close()
				b := db.Begin()
				for i := range table / c.value {
					key := fmt.Appendf(nil, "~%07d", i)
					b.Set(key, make([]byte, c.value-len(key)))
				}
				b.Commit(storage.State{Index: 1})
				view, err := db.Snapshot()
				if err != nil {
					t.Fatal(err)
				}
				defer view.Close()

				begun := time.Now()
				a, err := digest(t.Context(), view, scrubArgs{Bytes: c.piece}, spread)
				if err != nil || a.Damage != "" {
					t.Fatal(err, a.Damage)
				}
				if got := time.Since(begun).Round(time.Millisecond); got != c.rests {
					t.Errorf("%d bytes were read with %v of rest, want %v", a.Size, got, c.rests)
				}
			})
		})
	}
}
