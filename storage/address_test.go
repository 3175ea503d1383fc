package storage

import (
	"log/slog"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

func TestTheMapIsLargerThanTheDiskIfThatMayBe(t *testing.T) {
	if strconv.IntSize == 32 {
		t.Skip("there is too little address space")
	}
	const gb, unlimited = 1 << 30, math.MaxUint64
	for _, c := range []struct {
		disk  int64
		limit uint64
		want  int64
	}{
		{0, unlimited, 256 * gb},
		{128 * gb, unlimited, 256 * gb},
		{129 * gb, unlimited, 512 * gb},
		{4000 * gb, unlimited, 8192 * gb},
		{math.MaxInt64, unlimited, 16384 * gb},
		{4000 * gb, 36 * gb, 8 * gb},
	} {
		if got := mapSizeFor(Disk{Total: c.disk}, c.limit); got != c.want {
			t.Errorf("%d GB on a disk of %d with a limit of %d, want %d", got/gb, c.disk/gb, c.limit/gb, c.want/gb)
		}
	}
}

// The operator is told once while there is time, and the start that he is told to make helps.
func TestATableWarnsBeforeItOutgrowsItsMap(t *testing.T) {
	long.Test(t)
	t.Parallel()
	var log strings.Builder
	warnings := func() int { return strings.Count(log.String(), "will soon have filled its address space") }
	dir := t.TempDir()
	opt := Options{MapSize: minMapSize, CompactBytes: -1, light: true, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	opt.Fatal = func(err error) { t.Errorf("storage error: %v", err) }
	value := strings.Repeat("x", 1<<20)
	fill := func(db *DB, bytes int64) {
		db.hasty.Add(1) // no breaks
		for db.Stats().FileBytes < bytes {
			index := db.State().Index + 1
			set(db, index, strconv.FormatUint(1000+index, 10), value)
			checkpoint(t, db)
		}
	}
	db, err := Open(dir, opt)
	if err != nil {
		t.Fatal(err)
	}
	if fill(db, minMapSize/4*3-8<<20); warnings() != 0 {
		t.Errorf("it warns at %d bytes", db.Stats().FileBytes)
	}
	if fill(db, minMapSize-6<<20); warnings() != 1 {
		t.Errorf("%d warnings at %d bytes", warnings(), db.Stats().FileBytes)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if db, err = Open(dir, opt); err != nil {
		t.Fatal(err)
	}
	fill(db, minMapSize+1)
	if err := db.Close(); err != nil || warnings() != 1 {
		t.Errorf("after a start: %v, and %d warnings in all", err, warnings())
	}
}
