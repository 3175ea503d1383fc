package folder

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage"
)

// Copy copies a data folder to a place where nothing is yet; all of it is on disk
// afterwards. What is the member's is followed through links. Of the rest it leaves out links, what it may not
// read (lost+found), the socket, the ballast, backups and earlier copies, and the copy itself if its place is in the folder.
// A copy that fails is removed again.
func Copy(ctx context.Context, from, to string) (err error) {
	if err := storage.MakeDir(filepath.Dir(to)); err != nil {
		return err
	}
	if err := os.Mkdir(to, 0o700); errors.Is(err, fs.ErrExist) {
		return fault.New(fault.Exists, "there is something at "+to+" already: give another place for the copy")
	} else if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(to))
		}
	}()
	made, err := os.Stat(to)
	if err != nil {
		return err
	}
	entries, err := toCopy(from, ".", made)
	if err != nil {
		return err
	}
	size := uint64(0)
	for _, e := range entries {
		if !e.IsDir() {
			size += uint64(storage.TakenBy(e.FileInfo))
		}
	}
	if free := DiskOf(to).Free; free > 0 && size > free {
		return fault.New(fault.NoSpace, fmt.Sprintf("a copy of the data folder is made first, which takes %s, and the disk of %s has %s left: give another place for it, with --save", SizeText(size), to, SizeText(free)))
	}
	for _, e := range entries {
		target := filepath.Join(to, e.path)
		if e.IsDir() {
			err = os.MkdirAll(target, 0o700)
		} else {
			err = CopyFile(ctx, filepath.Join(from, e.path), target)
		}
		if err != nil {
			return err
		}
		if err := storage.SyncDir(filepath.Dir(target)); err != nil {
			return err
		}
	}
	return nil
}

// entry is a file or folder, with its path in a data folder.
type entry struct {
	path string
	fs.FileInfo
}

// toCopy lists what is at a path in a data folder, and below it, without the folder that it is copied to.
func toCopy(dir, path string, to fs.FileInfo) ([]entry, error) {
	top, _, _ := strings.Cut(path, string(filepath.Separator))
	needed := path == "." || slices.Contains(memberFiles(), top) && filepath.Base(path) != lostAndFound
	stat := os.Lstat
	if needed {
		stat = os.Stat // it may be on another disk
	}
	info, err := stat(filepath.Join(dir, path))
	if err != nil {
		return nil, err
	}
	if !info.IsDir() && !info.Mode().IsRegular() || path == BallastFile || path == backupsFolder || os.SameFile(info, to) {
		return nil, nil
	}
	names, err := namesIn(filepath.Join(dir, path), info)
	if errors.Is(err, fs.ErrPermission) && !needed {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	all := []entry{{path, info}}
	for _, name := range names {
		below, err := toCopy(dir, filepath.Join(path, name), to)
		if err != nil {
			return nil, err
		}
		all = append(all, below...)
	}
	return all, nil
}

// namesIn gives those in a folder, and none in a file. It fails if either may not be read.
func namesIn(path string, info fs.FileInfo) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if !info.IsDir() {
		return nil, nil
	}
	return f.Readdirnames(0)
}

// copyStep is what is copied at a time, between looks at the context.
const copyStep = 16 << 20

// CopyFile copies a file with the holes that it has; it is on disk afterwards.
func CopyFile(ctx context.Context, from, to string) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	file, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	out := storage.NewSparseFile(file)
	defer func() { err = errors.Join(err, out.Close()) }()
	for err == nil {
		if err = context.Cause(ctx); err == nil {
			_, err = io.CopyN(out, in, copyStep)
		}
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	return out.Sync()
}
