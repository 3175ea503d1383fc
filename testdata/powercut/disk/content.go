package disk

import (
	"syscall"
)

// pageSize is what is on the medium or is not, as a whole.
const pageSize = 4096

// content is a file with writes that are not on the medium.
type content struct {
	fd       int // of the file on the medium
	handles  int // that are open
	pages    map[int64][]byte
	size     int64
	backed   int64 // so much of the file on the medium still counts
	reserved int64 // so much has room on the medium
	failed   int   // so many syncs did
}

// wear puts some pages of a file on the medium that were never synced.
func (d *Disk) wear(c *content) {
	all := d.rng.IntN(3) // none, some, most of them
	for at, page := range c.pages {
		if d.rng.IntN(4) >= all {
			d.lost++
			continue
		}
		d.kept++
		if d.rng.IntN(8) == 0 { // torn at a sector
			page = page[:512*(1+d.rng.IntN(7))]
		}
		_, _ = syscall.Pwrite(c.fd, page, at*pageSize)
	}
}

// content gives what is kept of an open file; the caller holds mu.
func (d *Disk) content(path string, st *syscall.Stat_t) (*content, error) {
	if c := d.files[st.Ino]; c != nil {
		return c, nil
	}
	fd, err := syscall.Open(path, syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	c := &content{fd: fd, pages: map[int64][]byte{}, size: st.Size, backed: st.Size, reserved: st.Size}
	d.files[st.Ino] = c
	return c, nil
}

// read fills p from a place on, and gives how much there was.
func (c *content) read(p []byte, off int64) int {
	if off >= c.size {
		return 0
	}
	p = p[:min(int64(len(p)), c.size-off)]
	clear(p)
	if off < c.backed {
		_, _ = syscall.Pread(c.fd, p[:min(int64(len(p)), c.backed-off)], off)
	}
	for at := off / pageSize; at*pageSize < off+int64(len(p)); at++ {
		page := c.pages[at]
		if page == nil {
			continue
		}
		begin := at * pageSize
		if begin < off {
			copy(p, page[off-begin:])
		} else {
			copy(p[begin-off:], page)
		}
	}
	return len(p)
}

func (c *content) write(p []byte, off int64) {
	c.size = max(c.size, off+int64(len(p)))
	for len(p) > 0 {
		at, in := off/pageSize, off%pageSize
		page := c.pages[at]
		if page == nil {
			page = make([]byte, pageSize)
			c.read(page, at*pageSize)
			c.pages[at] = page
		}
		n := copy(page[in:], p)
		p, off = p[n:], off+int64(n)
	}
}

func (c *content) truncate(size int64) {
	for at, page := range c.pages {
		switch begin := at * pageSize; {
		case begin >= size:
			delete(c.pages, at)
		case begin+pageSize > size:
			clear(page[size-begin:])
		}
	}
	c.size, c.backed, c.reserved = size, min(c.backed, size), min(c.reserved, size)
}

// punch makes a hole of whole pages. It is on the medium at once, before anything that
// was written earlier and not synced.
func (c *content) punch(off, size int64) error {
	for at := off / pageSize; at < (off+size)/pageSize; at++ {
		delete(c.pages, at)
	}
	return syscall.Fallocate(c.fd, keepSize|punchHole, off, size)
}

// sync brings a file to the medium.
func (c *content) sync() error {
	// Truncating a file to the size that it has would take its reserved room.
	var st syscall.Stat_t
	if err := syscall.Fstat(c.fd, &st); err != nil {
		return err
	}
	if st.Size > c.backed {
		if err := syscall.Ftruncate(c.fd, c.backed); err != nil {
			return err
		}
		st.Size = c.backed
	}
	for at, page := range c.pages {
		if _, err := syscall.Pwrite(c.fd, page, at*pageSize); err != nil {
			return err
		}
	}
	clear(c.pages)
	c.backed = c.size
	if err := syscall.Fstat(c.fd, &st); err != nil || st.Size == c.size {
		return err
	}
	return syscall.Ftruncate(c.fd, c.size)
}

// room says whether the medium has room for a write of a file, and for all
// else that waits to be synced; the caller holds mu.
func (d *Disk) room(c *content, off, size int64) bool {
	if off+size <= max(c.backed, c.reserved) {
		return true
	}
	var st syscall.Statfs_t
	if syscall.Fstatfs(c.fd, &st) != nil {
		return true
	}
	waits := size
	for _, c := range d.files {
		waits += int64(len(c.pages)) * pageSize
	}
	return int64(st.Bavail)*st.Bsize > waits
}

// reap forgets files that nobody has open and no cut can bring back; the
// caller holds mu.
func (d *Disk) reap() {
	for ino, c := range d.files {
		var st syscall.Stat_t
		if c.handles == 0 && syscall.Fstat(c.fd, &st) == nil && st.Nlink == 0 {
			_ = syscall.Close(c.fd)
			delete(d.files, ino)
		}
	}
}
