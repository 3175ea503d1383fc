package storage

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestAnOldKernelWaitsForPagesToo(t *testing.T) {
	t.Parallel()
	withoutPopulate(t)
	size := 64 * unix.Getpagesize()
	f, err := os.Create(filepath.Join(t.TempDir(), "cold"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	_, err = f.Write(bytes.Repeat([]byte("v"), size))
	if err = errors.Join(err, f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)); err != nil {
		t.Fatal(err)
	}
	mapped, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(mapped) }()
	if err := unix.Madvise(mapped, unix.MADV_RANDOM); err != nil { // as bbolt does
		t.Fatal(err)
	}
	all := span{0, int64(size)}
	if (linuxPager{}).has(mapped, all) {
		t.Skip("the temporary folder is in memory")
	}
	if (linuxPager{}).await(mapped, all); !(linuxPager{}).has(mapped, all) {
		t.Error("some are still on the disk only")
	}
}

// withoutPopulate has the kernel answer the test's goroutine as those before 5.14 do: see seccomp(2).
func withoutPopulate(t *testing.T) {
	const load, unless, answer = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	const call, thirdArgument = 0, 32
	filter := []unix.SockFilter{
		{Code: load, K: call}, {Code: unless, K: unix.SYS_MADVISE, Jf: 3},
		{Code: load, K: thirdArgument}, {Code: unless, K: unix.MADV_POPULATE_READ, Jf: 1},
		{Code: answer, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EINVAL)},
		{Code: answer, K: unix.SECCOMP_RET_ALLOW},
	}
	runtime.LockOSThread() // for good: the thread ends with its filter
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Skip(err)
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); errno != 0 {
		t.Skip("calls cannot be filtered here: ", errno)
	}
}
