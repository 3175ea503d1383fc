package cgroup

import (
	"testing"
	"testing/fstest"
)

type files map[string]string

func machine(own string, of files) fstest.MapFS {
	root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(own)}}
	for name, text := range of {
		root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text + "\n")}
	}
	return root
}

func TestLimitsOfMemory(t *testing.T) {
	for _, c := range []struct {
		what, own string
		files     files
		want      uint64
	}{
		{"no control groups", "", nil, 0},
		{"none", "0::/a\n", files{"a/memory.max": "max", "a/memory.high": "max"}, 0},
		{"a service", "0::/system.slice/parlor.service\n", files{"system.slice/parlor.service/memory.max": "100"}, 100},
		{"one that is slowed down first", "0::/a\n", files{"a/memory.max": "100", "a/memory.high": "80"}, 80},
		{"its slice", "0::/a/b\n", files{"a/b/memory.max": "300", "a/memory.max": "200"}, 200},
		{"a container", "0::/\n", files{"memory.max": "400"}, 400},
		{"version 1", "5:cpu:/c\n4:memory:/a\n0::/\n", files{"memory/a/memory.limit_in_bytes": "500", "memory/c/memory.limit_in_bytes": "1"}, 500},
		{"a container of version 1", "4:memory:/docker/0a1b\n", files{"memory/memory.limit_in_bytes": "600"}, 600},
	} {
		if got := memoryIn(machine(c.own, c.files)); got != c.want {
			t.Errorf("%s: %d, want %d", c.what, got, c.want)
		}
	}
}

func TestQuotasOfProcessorTime(t *testing.T) {
	const stat = "usage_usec 5\nnr_periods 40\nnr_throttled 10\nthrottled_usec 7"
	for _, c := range []struct {
		what, own string
		files     files
		want      Quota
	}{
		{"none", "0::/a\n", files{"a/cpu.max": "max 100000", "a/cpu.stat": stat}, Quota{}},
		{"a service", "0::/a\n", files{"a/cpu.max": "50000 100000", "a/cpu.stat": stat}, Quota{0.5, 40, 10}},
		{"its slice", "0::/a/b\n", files{"a/b/cpu.max": "300000 100000", "a/cpu.max": "20000 10000", "a/cpu.stat": stat}, Quota{2, 40, 10}},
		{"none of version 1", "3:cpu:/\n", files{"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, Quota{}},
		{"version 1", "3:cpu,cpuacct:/a\n", files{"cpu,cpuacct/a/cpu.cfs_quota_us": "25000", "cpu,cpuacct/a/cpu.cfs_period_us": "100000"}, Quota{Processors: 0.25}},
	} {
		if got := processorsIn(machine(c.own, c.files)); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.what, got, c.want)
		}
	}
}
