// Package disktest gives tests a real file system of their own. It knows nothing of what is put there.
package disktest

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Mount makes an empty file system of a kind (ext4, xfs, btrfs, zfs) and so many bytes, and mounts it at the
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
	program := "mkfs." + kind
	if kind == "zfs" {
		program = "zpool"
	}
	mkfs, err := exec.LookPath(program)
	if err != nil || os.Geteuid() != 0 {
		t.Skipf("a file system of its own takes root and %s", program)
	}
	image := filepath.Join(t.TempDir(), "disk")
	must(os.WriteFile(image, nil, 0o600))
	must(os.Truncate(image, size))
	must(os.MkdirAll(dir, 0o700))
	if kind == "zfs" {
		mountPool(t, image, dir)
	} else {
		mountImage(t, mkfs, image, dir)
	}
	must(os.RemoveAll(filepath.Join(dir, "lost+found")))
	must(os.Chmod(dir, 0o700))
}

// mountPool has it compress, as ZFS does by itself from 2.2 on. It keeps up to 128 MB for itself, or half.
func mountPool(t testing.TB, image, dir string) {
	t.Helper()
	pool := "test-" + rand.Text()
	if out, err := exec.Command("zpool", "create", "-o", "cachefile=none", "-O", "compression=lz4", "-m", dir, pool, image).CombinedOutput(); err != nil {
		t.Skipf("no pool can be made here: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("zpool", "destroy", "-f", pool).CombinedOutput(); err != nil {
			t.Errorf("zpool destroy: %v: %s", err, out)
		}
	})
}

func mountImage(t testing.TB, mkfs, image, dir string) {
	t.Helper()
	args := []string{"-q", image}
	if filepath.Base(mkfs) == "mkfs.ext4" {
		args = append(args, "-m", "0") // nothing is kept for root
	}
	if out, err := exec.Command(mkfs, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", mkfs, err, out)
	}
	if out, err := exec.Command("mount", "-o", "loop", image, dir).CombinedOutput(); err != nil {
		t.Skipf("what %s makes cannot be mounted here: %v: %s", mkfs, err, out)
	}
	t.Cleanup(func() {
		// Lazily: a process that another test starts holds our files until it has its own program.
		if out, err := exec.Command("umount", "-l", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
}
