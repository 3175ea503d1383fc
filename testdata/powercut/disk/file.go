package disk

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Modes of fallocate.
const (
	keepSize  = 1
	punchHole = 2
)

// node is a file or folder of the mounted disk.
type node struct {
	fs.LoopbackNode
	d *Disk
}

func (n *node) path() string { return filepath.Join(n.RootData.Path, n.Path(n.Root())) }

// handle is an open file.
type handle struct {
	d    *Disk
	n    *node
	c    *content
	told int // of so many syncs that failed: each handle hears of all, once
}

func (n *node) Open(_ context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	n.d.mu.Lock()
	defer n.d.mu.Unlock()
	if n.d.plain && flags&syscall.O_DIRECT != 0 {
		return nil, 0, syscall.EINVAL
	}
	var st syscall.Stat_t
	if err := syscall.Stat(n.path(), &st); err != nil {
		return nil, 0, fs.ToErrno(err)
	}
	c, err := n.d.content(n.path(), &st)
	if err != nil {
		return nil, 0, fs.ToErrno(err)
	}
	if flags&syscall.O_TRUNC != 0 {
		c.truncate(0)
	}
	c.handles++
	// What is in the page cache stays there when a process ends.
	return &handle{n.d, n, c, c.failed}, fuse.FOPEN_KEEP_CACHE, fs.OK
}

func (n *node) Create(ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	n.d.mu.Lock()
	defer n.d.mu.Unlock()
	if n.d.dead {
		return nil, nil, 0, syscall.EIO
	}
	inode, fh, _, errno := n.LoopbackNode.Create(ctx, name, flags, mode, out)
	if errno != fs.OK {
		return nil, nil, 0, errno
	}
	if r, ok := fh.(fs.FileReleaser); ok {
		r.Release(ctx)
	}
	path := filepath.Join(n.path(), name)
	var st syscall.Stat_t
	if err := syscall.Stat(path, &st); err != nil {
		return nil, nil, 0, fs.ToErrno(err)
	}
	delete(n.d.files, st.Ino) // of a file that is gone
	c, err := n.d.content(path, &st)
	if err != nil {
		return nil, nil, 0, fs.ToErrno(err)
	}
	n.d.change(n.path(), n.path(), "", func() error { return os.Remove(path) })
	c.handles++
	return inode, &handle{n.d, inode.Operations().(*node), c, c.failed}, 0, fs.OK
}

func (n *node) Getattr(ctx context.Context, f fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	if errno := n.LoopbackNode.Getattr(ctx, nil, out); errno != fs.OK {
		return errno
	}
	n.resize(&out.Attr)
	return fs.OK
}

func (n *node) Lookup(ctx context.Context, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	child, errno := n.LoopbackNode.Lookup(ctx, name, out)
	if errno == fs.OK {
		n.resize(&out.Attr)
	}
	return child, errno
}

// resize says how long a file is that is not on the medium yet.
func (n *node) resize(a *fuse.Attr) {
	n.d.mu.Lock()
	defer n.d.mu.Unlock()
	if c := n.d.files[a.Ino]; c != nil {
		a.Size = uint64(c.size)
	}
}

func (n *node) Statx(context.Context, fs.FileHandle, uint32, uint32, *fuse.StatxOut) syscall.Errno {
	return syscall.ENOSYS
}

func (n *node) CopyFileRange(context.Context, fs.FileHandle, uint64, *fs.Inode, fs.FileHandle, uint64, uint64, uint64) (uint32, syscall.Errno) {
	return 0, syscall.ENOSYS
}

func (n *node) Setattr(ctx context.Context, f fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	if size, ok := in.GetSize(); ok {
		n.d.mu.Lock()
		if n.d.dead {
			n.d.mu.Unlock()
			return syscall.EIO
		}
		var st syscall.Stat_t
		err := syscall.Stat(n.path(), &st)
		var c *content
		if err == nil {
			c, err = n.d.content(n.path(), &st)
		}
		if err == nil {
			c.truncate(int64(size))
		}
		n.d.mu.Unlock()
		if err != nil {
			return fs.ToErrno(err)
		}
		in.Valid &^= fuse.FATTR_SIZE
	}
	if errno := n.LoopbackNode.Setattr(ctx, nil, in, out); errno != fs.OK {
		return errno
	}
	n.resize(&out.Attr)
	return fs.OK
}

func (h *handle) Read(_ context.Context, p []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	if h.d.sick && h.d.rng.IntN(64) == 0 {
		return nil, syscall.EIO
	}
	return fuse.ReadResultData(p[:h.c.read(p, off)]), fs.OK
}

func (h *handle) Write(_ context.Context, p []byte, off int64) (uint32, syscall.Errno) {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	if h.d.dead {
		return 0, syscall.EIO
	}
	if h.d.sick && h.d.rng.IntN(16) == 0 {
		return 0, syscall.EIO
	}
	if !h.d.room(h.c, off, int64(len(p))) {
		return 0, syscall.ENOSPC
	}
	h.c.write(p, off)
	return uint32(len(p)), fs.OK
}

func (h *handle) Fsync(context.Context, uint32) syscall.Errno {
	h.d.tell(Event{Path: h.n.Path(nil)})
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	if slow := h.d.slow; slow > 0 {
		h.d.mu.Unlock()
		time.Sleep(slow)
		h.d.mu.Lock()
	}
	for h.d.hangs && !h.d.dead {
		h.d.free.Wait()
	}
	if h.d.dead {
		return syscall.EIO
	}
	if h.d.lies {
		return fs.OK
	}
	if h.d.sick && len(h.c.pages) > 0 && h.d.rng.IntN(2) == 0 {
		h.d.wear(h.c)
		clear(h.c.pages)
		h.c.failed++
	}
	if h.told < h.c.failed {
		h.told = h.c.failed
		return syscall.EIO
	}
	return fs.ToErrno(h.c.sync())
}

func (h *handle) Allocate(_ context.Context, off, size uint64, mode uint32) syscall.Errno {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	if h.d.dead {
		return syscall.EIO
	}
	if mode == keepSize|punchHole && off%pageSize == 0 && size%pageSize == 0 {
		return fs.ToErrno(h.c.punch(int64(off), int64(size)))
	}
	if mode != 0 {
		return syscall.EOPNOTSUPP
	}
	// The room is taken at once; how long the file is, a cut may forget.
	if err := syscall.Fallocate(h.c.fd, keepSize, int64(off), int64(size)); err != nil {
		return fs.ToErrno(err)
	}
	h.c.reserved = max(h.c.reserved, int64(off+size))
	h.c.size = max(h.c.size, int64(off+size))
	return fs.OK
}

func (h *handle) Flush(context.Context) syscall.Errno { return fs.OK }

func (h *handle) Release(context.Context) syscall.Errno {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	h.c.handles--
	h.d.reap()
	return fs.OK
}
