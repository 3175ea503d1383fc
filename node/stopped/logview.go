package stopped

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/staging"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
)

// logView is the raft log of a member that does not run, for reading. Opening
// a log mends its end, as the next start would; so that looking changes
// nothing, it is opened in a folder of its own, where the files that may
// change are copies and the others links.
type logView struct {
	*wal.WAL
	dir         string
	first, last uint64 // 0: it is empty
	// damage is why a member would not start with the log. The view is what a recovery would go on with then.
	damage error
}

const segmentSuffix = ".wal"

func openLogView(dir string) (_ *logView, err error) {
	from, err := filepath.Abs(filepath.Join(dir, folder.Log))
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fault.New(fault.Damaged, "there is no log in "+dir)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the log: %w", err)
	}
	v := &logView{damage: raftfsm.CheckLog(from)}
	if v.damage != nil && !errors.Is(v.damage, raftfsm.ErrLogDamaged) {
		return nil, fmt.Errorf("reading the log: %w", v.damage)
	}
	if v.dir, err = os.MkdirTemp("", "parlor-log-"); err != nil { // in a container there may be no other place to write
		v.dir, err = os.MkdirTemp(dir, staging.Pattern)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the log: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("reading the log: %w", err), v.Close())
		}
	}()
	var names []string
	for _, e := range entries {
		if e.Type().IsRegular() {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names) // segments are named by their first index
	last := slices.IndexFunc(names, func(n string) bool { return !strings.HasSuffix(n, segmentSuffix) })
	if last < 0 {
		last = len(names)
	}
	for i, name := range names {
		path, to := filepath.Join(from, name), filepath.Join(v.dir, name)
		if strings.HasSuffix(name, segmentSuffix) && i < last-1 && v.damage == nil {
			err = os.Symlink(path, to)
		} else {
			err = folder.CopyFile(context.Background(), path, to) // as large as it may become, and mostly zero
		}
		if err != nil {
			return nil, err
		}
	}
	if v.damage != nil {
		if err := v.salvage(dir); err != nil {
			return nil, err
		}
	}
	if v.WAL, err = wal.Open(v.dir, wal.WithLogger(hclog.NewNullLogger())); err != nil {
		return nil, err
	}
	// All files are open now. Close is not come to if the process is ended, as by a pipe into head.
	_ = os.RemoveAll(v.dir)
	if v.first, err = v.FirstIndex(); err != nil {
		return nil, err
	}
	v.last, err = v.LastIndex()
	return v, err
}

func (v *logView) salvage(dir string) error {
	table, err := storage.Inspect(filepath.Join(dir, folder.Table))
	if err != nil {
		return fault.New(fault.Damaged, v.damage.Error())
	}
	return raftfsm.SalvageLog(v.dir, table.State.Index)
}

// misfits is what keeps a member from starting with the log, and a table of that checkpoint.
func (v *logView) misfits(at storage.Meta) (found []string) {
	if v.damage != nil {
		found = append(found, v.damage.Error())
	}
	if _, err := raftfsm.Superseded(v.WAL, v.first, v.last, at); errors.Is(err, raftfsm.ErrTableOld) {
		found = append(found, err.Error())
	}
	if at.Logged && v.last < at.Index && v.damage == nil {
		found = append(found, fmt.Sprintf("the log ends at entry %d, and has had entry %d: files of it are gone, or older ones are in their place", v.last, at.Index))
	}
	return found
}

// Close takes the copies away, on a system that does not do so while they are open.
func (v *logView) Close() error {
	var err error
	if v.WAL != nil {
		err = v.WAL.Close()
	}
	return errors.Join(err, os.RemoveAll(v.dir))
}
