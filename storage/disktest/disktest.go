// Package disktest gives tests a real file system of their own. It knows nothing of what is put there.
package disktest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Mount makes an empty file system of a kind (ext4, xfs, btrfs) and so many bytes, and mounts it at the
// folder dir until the test ends. It lies in a file, which takes what is written; xfs wants 300 MB
// at least. Without Linux, root's rights or the kind's mkfs the test is skipped.
func Mount(t testing.TB, kind string, size int64, dir string) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	mkfs, err := exec.LookPath("mkfs." + kind)
	if err != nil || os.Geteuid() != 0 {
		t.Skipf("a file system of its own takes root and mkfs.%s", kind)
	}
	image := filepath.Join(t.TempDir(), "disk")
	must(os.WriteFile(image, nil, 0o600))
	must(os.Truncate(image, size))
	args := []string{"-q", image}
	if kind == "ext4" {
		args = append(args, "-m", "0") // nothing is kept for root
	}
	if out, err := exec.Command(mkfs, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", mkfs, err, out)
	}
	must(os.MkdirAll(dir, 0o700))
	if out, err := exec.Command("mount", "-o", "loop", image, dir).CombinedOutput(); err != nil {
		t.Skipf("%s cannot be mounted here: %v: %s", kind, err, out)
	}
	t.Cleanup(func() {
		// Lazily: a process that another test starts holds our files until it has its own program.
		if out, err := exec.Command("umount", "-l", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	must(os.RemoveAll(filepath.Join(dir, "lost+found")))
	must(os.Chmod(dir, 0o700))
}
