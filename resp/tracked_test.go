package resp

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/parlorchat/parlor/testdata/long"
)

func newTrackers(n int) []*tracker {
	all := make([]*tracker, n)
	for i := range all {
		all[i] = &tracker{reads: map[*trackedKey]struct{}{}}
	}
	return all
}

// Whoever reads and is forgotten, in whatever order, the table has what a map of maps has.
func TestTrackedKeysAreAMapOfMaps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table trackedKeys
		model, clients := map[string]map[*tracker]readAt{"a": {}, "b": {}}, newTrackers(4)
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			key, x := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "key"), clients[rapid.IntRange(0, 3).Draw(t, "client")]
			at, known := model[key][x]
			if known && rapid.Bool().Draw(t, "forget") {
				table.forget(table.byName[key], x)
				delete(model[key], x)
			} else {
				visible := rapid.Uint64Range(1, 9).Draw(t, "visible")
				if !known {
					at.first = visible
				}
				table.read([]byte(key), x, visible)
				model[key][x] = readAt{min(at.first, visible), max(at.last, visible)}
			}
			k := table.byName[key]
			if (k == nil) != (len(model[key]) == 0) || k != nil && !maps.Equal(maps.Collect(k.readers()), model[key]) {
				t.Fatalf("%s is %+v, want %v", key, k, model[key])
			}
		}
		for _, x := range clients {
			for k := range x.reads {
				table.forget(k, x)
			}
		}
		if len(table.byName) != 0 || table.items != 0 || table.bytes != 0 {
			t.Fatalf("left when all have gone: %+v", table)
		}
	})
}

// The table is bounded by what it counts. So that must be what it takes, also where many
// connections read the same long names.
func TestTrackedKeysTakeWhatTheyCount(t *testing.T) {
	long.Test(t)
	for _, tc := range []struct{ keys, length, clients int }{{100_000, 16, 1}, {50_000, 16, 2}, {5000, 16, 50}, {500, 8000, 50}} {
		var table trackedKeys
		before := heapInUse()
		for _, x := range newTrackers(tc.clients) {
			for i := range tc.keys {
				table.read(fmt.Appendf(nil, "%08d%s", i, strings.Repeat("k", tc.length-8)), x, 1)
			}
		}
		taken := int(heapInUse()) - int(before)
		t.Logf("%+v: %d bytes taken, %d counted", tc, taken, table.bytes)
		if taken > table.bytes*5/4 {
			t.Errorf("%+v: %d bytes are taken, and %d counted", tc, taken, table.bytes)
		}
	}
}
