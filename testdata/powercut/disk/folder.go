package disk

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// change is something done to a folder.
type change struct {
	folders [2]string
	saved   string // the file that it replaced or removed, if any
	undo    func() error
}

// change notes something done to folders; the caller holds mu.
func (d *Disk) change(a, b, saved string, undo func() error) {
	d.done = append(d.done, change{[2]string{a, b}, saved, undo})
}

// syncFolder makes what was done to a folder last, and nothing else: what is in a folder
// is lost with it if nobody has synced the one above.
func (d *Disk) syncFolder(path string) syscall.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.dead {
		return syscall.EIO
	}
	d.done = slices.DeleteFunc(d.done, func(c change) bool {
		lasts := c.folders[0] == path || c.folders[1] == path
		if lasts && c.saved != "" {
			_ = os.Remove(c.saved)
		}
		return lasts
	})
	d.reap()
	return fs.OK
}

// save keeps a file that goes away, so that a cut can bring it back.
func (d *Disk) save(path string) (saved string, err error) {
	d.names++
	saved = filepath.Join(d.attic, fmt.Sprint(d.names))
	return saved, os.Link(path, saved)
}

func (n *node) Mkdir(ctx context.Context, name string, mode uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	n.d.mu.Lock()
	defer n.d.mu.Unlock()
	if n.d.dead {
		return nil, syscall.EIO
	}
	inode, errno := n.LoopbackNode.Mkdir(ctx, name, mode, out)
	if errno == fs.OK {
		path := filepath.Join(n.path(), name)
		n.d.change(n.path(), n.path(), "", func() error { return os.RemoveAll(path) })
	}
	return inode, errno
}

func (n *node) Unlink(ctx context.Context, name string) syscall.Errno {
	n.d.mu.Lock()
	defer n.d.mu.Unlock()
	if n.d.dead {
		return syscall.EIO
	}
	path := filepath.Join(n.path(), name)
	saved, err := n.d.save(path)
	if err != nil {
		return fs.ToErrno(err)
	}
	errno := n.LoopbackNode.Unlink(ctx, name)
	if errno == fs.OK {
		n.d.change(n.path(), n.path(), saved, func() error { return os.Rename(saved, path) })
	}
	return errno
}

func (n *node) Rename(ctx context.Context, name string, to fs.InodeEmbedder, toName string, flags uint32) syscall.Errno {
	n.d.tell(Event{Path: filepath.Join(n.Path(nil), name), Renamed: true})
	n.d.mu.Lock()
	defer n.d.mu.Unlock()
	if n.d.dead {
		return syscall.EIO
	}
	target, ok := to.(*node)
	if !ok {
		return syscall.EXDEV
	}
	from, into := filepath.Join(n.path(), name), filepath.Join(target.path(), toName)
	saved := ""
	if st, err := os.Lstat(into); err == nil && st.Mode().IsRegular() {
		if saved, err = n.d.save(into); err != nil {
			return fs.ToErrno(err)
		}
	}
	errno := n.LoopbackNode.Rename(ctx, name, &target.LoopbackNode, toName, flags)
	if errno == fs.OK {
		n.d.change(n.path(), target.path(), saved, func() error {
			if err := os.Rename(into, from); err != nil || saved == "" {
				return err
			}
			return os.Rename(saved, into)
		})
	}
	return errno
}

// folder is an open folder.
type folder struct {
	fs.FileHandle
	n *node
}

func (n *node) OpendirHandle(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	fh, f, errno := n.LoopbackNode.OpendirHandle(ctx, flags)
	if errno != fs.OK {
		return nil, 0, errno
	}
	open := &folder{fh, n}
	n.d.folders.Store(open, nil)
	return open, f, fs.OK
}

func (f *folder) Readdirent(ctx context.Context) (*fuse.DirEntry, syscall.Errno) {
	return f.FileHandle.(fs.FileReaddirenter).Readdirent(ctx)
}

func (f *folder) Seekdir(ctx context.Context, off uint64) syscall.Errno {
	return f.FileHandle.(fs.FileSeekdirer).Seekdir(ctx, off)
}

func (f *folder) Releasedir(ctx context.Context, flags uint32) {
	if _, open := f.n.d.folders.LoadAndDelete(f); open {
		f.FileHandle.(fs.FileReleasedirer).Releasedir(ctx, flags)
	}
}

func (f *folder) Fsyncdir(context.Context, uint32) syscall.Errno {
	f.n.d.tell(Event{Path: f.n.Path(nil)})
	return f.n.d.syncFolder(f.n.path())
}
