package memory

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"testing"
)

func TestTheFiguresFitEachOther(t *testing.T) {
	total, available, resident, limit := Total(), Available(), Resident(), Limit()
	if runtime.GOOS != "linux" {
		t.Skip("known on Linux only")
	}
	if total == 0 || available == 0 || available > total {
		t.Errorf("%d bytes of %d are available", available, total)
	}
	if limit == 0 || limit > total {
		t.Errorf("this process may hold %d bytes of %d", limit, total)
	}
	if resident == 0 || resident > limit {
		t.Errorf("this process holds %d bytes of %d", resident, limit)
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 24))
	t.Setenv("GOMEMLIMIT", "")
	if l := Limit(); l == 1<<24 {
		t.Error("what the process has told its runtime itself counts as the operator's word")
	}
	t.Setenv("GOMEMLIMIT", "16MiB")
	if l := Limit(); l != 1<<24 {
		t.Errorf("with GOMEMLIMIT of 16 MB this process may hold %d bytes", l)
	}
	if f := field("/proc/meminfo", "NoSuchThing"); f != 0 {
		t.Errorf("what is not there is %d", f)
	}
}

func TestLimitsOfControlGroups(t *testing.T) {
	for _, tc := range []struct {
		what, groups string
		files        map[string]string
		want         uint64
	}{
		{"none", "0::/a\n", map[string]string{"a/memory.max": "max"}, 0},
		{"a service", "0::/system.slice/parlor.service\n", map[string]string{"system.slice/parlor.service/memory.max": "100"}, 100},
		{"its slice", "0::/a/b\n", map[string]string{"a/b/memory.max": "300", "a/memory.max": "200"}, 200},
		{"a container", "0::/\n", map[string]string{"memory.max": "400"}, 400},
		{"version 1", "5:cpu:/c\n4:memory:/a\n0::/\n", map[string]string{"memory/a/memory.limit_in_bytes": "500", "memory/c/memory.limit_in_bytes": "1"}, 500},
		{"a container of version 1", "4:memory:/docker/0a1b\n", map[string]string{"memory/memory.limit_in_bytes": "600"}, 600},
	} {
		root := t.TempDir()
		for name, text := range tc.files {
			name = filepath.Join(root, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text+"\n"), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if got := controlGroups(root, tc.groups); got != tc.want {
			t.Errorf("%s: %d, want %d", tc.what, got, tc.want)
		}
	}
}
