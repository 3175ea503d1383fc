package main

import (
	"runtime/metrics"
	"strconv"
	"testing"

	"github.com/redis/go-redis/v9"
)

func TestGarbageNeverTakesMuchMemory(t *testing.T) {
	for live := uint64(1 << 20); live < 64<<30; live = live*5/4 + 1 {
		p := gcPercent(live, 4<<30)
		garbage := live * uint64(p) / 100
		if p < gcUsual || p > gcMost || garbage > max(gcSlack, live) {
			t.Errorf("%d bytes in use: %d percent", live, p)
		}
		if live < gcModest && p != gcUsual {
			t.Errorf("an idle node with %d bytes in use: %d percent", live, p)
		}
	}
}

func TestOnlyGarbageThatComesFastGetsMoreMemory(t *testing.T) {
	const live = 128 << 20
	for pace, want := range map[uint64]int{0: gcUsual, 50 << 20: gcUsual, 128 << 20: 200, 1 << 30: gcMost} {
		if got := gcPercent(live, pace); got != want {
			t.Errorf("at %d MB a second: %d percent, want %d", pace>>20, got, want)
		}
	}
}

func TestTheMemoryInUseIsKnown(t *testing.T) {
	for _, name := range []string{gcLive, gcAllocated} {
		sample := []metrics.Sample{{Name: name}}
		if metrics.Read(sample); sample[0].Value.Kind() != metrics.KindUint64 {
			t.Errorf("this Go does not tell %s", name)
		}
	}
}

func TestRedisClientsMayHaveAThirdOfASmallMachine(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "300MiB")
	client := redis.NewClient(&redis.Options{Addr: startGroup(t, 1, nil).members[0].resp})
	defer func() { _ = client.Close() }()
	got, err := client.ConfigGet(t.Context(), "maxmemory-clients").Result()
	if want := strconv.Itoa(100 << 20); err != nil || got["maxmemory-clients"] != want {
		t.Errorf("they may have %v, not %s (%v)", got, want, err)
	}
}
