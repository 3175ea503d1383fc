package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

// The names of folders are on disk before anything is in them, whoever has made them.
func TestFoldersThatAreMadeStay(t *testing.T) {
	top := t.TempDir()
	at := func(names ...string) string { return filepath.Join(append([]string{top}, names...)...) }
	var synced []string
	there := func(dir string) error {
		synced = append(synced, dir)
		return SyncDir(dir)
	}
	for _, step := range []struct {
		dir  string
		want []string
	}{
		{at("a", "b", "c") + "/", []string{filepath.Dir(top), top, at("a"), at("a", "b")}},
		{at("a", "b", "c"), []string{at("a", "b")}}, // perhaps a process was killed before it had synced
		{at("a", "b", "d"), []string{filepath.Dir(at("a", "b")), at("a", "b")}},
	} {
		synced = nil
		if err := makeDir(step.dir, there); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(step.dir); err != nil || !info.IsDir() {
			t.Errorf("%s was not made: %v", step.dir, err)
		}
		if !slices.Equal(synced, step.want) {
			t.Errorf("%s: synced %q, want %q", step.dir, synced, step.want)
		}
	}

	for _, c := range []struct{ err, want error }{
		{&fs.PathError{Op: "open", Err: syscall.EACCES}, nil},
		{&fs.PathError{Op: "sync", Err: syscall.EINVAL}, nil},
		{&fs.PathError{Op: "sync", Err: syscall.EIO}, syscall.EIO},
	} {
		if err := makeDir(at("a"), func(string) error { return c.err }); !errors.Is(err, c.want) {
			t.Errorf("the folder above says %v: %v, want %v", c.err, err, c.want)
		}
	}
	if err := os.WriteFile(at("file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := makeDir(at("file"), there); err == nil {
		t.Error("a file passes for a folder")
	}
}

// Who tries again and again says the same only once.
func TestAFileThatCannotBeWrittenFailsAlikeEachTime(t *testing.T) {
	path := filepath.Join(t.TempDir(), "gone", "file")
	first, second := WriteFile(path, nil, 0o600), WriteFile(path, nil, 0o600)
	if !errors.Is(first, fs.ErrNotExist) || first.Error() != second.Error() {
		t.Errorf("%v, and then %v", first, second)
	}
}
