package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/storage"
)

// The ballast is a file that does nothing but take room. On a disk that is
// really full, nothing works any more, not even what would make room. So it goes when
// that is near, and the member has some for a while: for its log, and to start.

const (
	ballastShare = 100 // of the disk is the ballast one part
	ballastMost  = 256 << 20
)

// ballastSize is how large the ballast is to be on a disk; 0: none.
func (l Limits) ballastSize(total uint64) uint64 {
	if l.Ballast >= 0 {
		return uint64(l.Ballast)
	}
	return min(total/ballastShare, ballastMost)
}

// keepBallast makes the ballast if there is none and the disk has plenty of
// room for it: more than there is after it was given up.
func (n *Node) keepBallast(d folder.Disk) {
	size := n.opt.Limits.ballastSize(d.Total)
	path := filepath.Join(n.opt.Dir, folder.BallastFile)
	if size == 0 || d.Free < 2*size+2*n.opt.Limits.need(d.Total) {
		return
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err := makeBallast(path, size); err != nil {
		n.complaining("making the ballast file: without it a full disk is harder to get out of", err)
		return
	}
	n.log.Info("made a file that only takes room, to be deleted when the disk is full", "file", path, "bytes", size)
}

// giveUpBallast removes the ballast of a data folder if less than a quarter of it is left on
// the disk beside it.
func (o *Options) giveUpBallast() {
	size, d := folder.Ballast(o.Dir), o.disk(o.Dir)
	if size == 0 || d.Total == 0 || d.Free >= size/4 {
		return
	}
	if err := os.Remove(filepath.Join(o.Dir, folder.BallastFile)); err == nil { // else there is no more to be had
		o.Log.Warn("the disk is full: removed the file that only took room; this node ends when that is used up, too", "bytes", size, "left", d.Free)
	}
}

// dropHollowBallast removes a ballast that takes no room, as after `cp --sparse=always`, so that another one is made.
func (o *Options) dropHollowBallast() {
	path := filepath.Join(o.Dir, folder.BallastFile)
	if info, err := os.Lstat(path); err == nil && hollow(info) {
		_ = os.Remove(path) // else it stays as it is
	}
}

func hollow(info fs.FileInfo) bool { return storage.TakenBy(info) < info.Size()/2 }

func makeBallast(path string, size uint64) error {
	tmp := path + ".new" // a crash leaves it; the next attempt begins anew
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = errors.Join(occupy(f, int64(size)), f.Close())
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("taking %d bytes: %w", size, err), os.Remove(tmp))
	}
	return nil
}

// fill has a new file take room, where the file system cannot do it at once. Zeros would take none in one that compresses.
func fill(f *os.File, size int64) error {
	_, err := io.CopyN(f, rand.Reader, size)
	return err
}

// ballast is how large the file is now.
func (n *Node) ballast() uint64 { return folder.Ballast(n.opt.Dir) }
