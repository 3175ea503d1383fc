package stopped

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
)

// What can be done with the data folder of a member that does not run. Each
// fails with the code LOCKED if it does, NOTFORMED if the folder is no member's.

// StorageStats are the figures of a data folder.
type StorageStats struct {
	NodeID     string      `json:"node_id"`
	ClusterID  string      `json:"cluster_id"`
	Index      uint64      `json:"index"`      // log index of the table's last checkpoint
	StateHash  string      `json:"state_hash"` // of all rows then
	TableBytes int64       `json:"table_bytes"`
	FreeBytes  int64       `json:"free_bytes"` // of the table's, to be used again
	PageSize   int         `json:"page_size"`
	Unfinished uint64      `json:"unfinished,omitempty"` // index of a checkpoint that the next start finishes
	Log        LogRange    `json:"log"`
	LogBytes   int64       `json:"log_bytes"`
	Disk       folder.Disk `json:"disk"`
}

// StorageReport is what CheckStorage found.
type StorageReport struct {
	StorageStats
	Rows     int64     `json:"rows"`
	RowBytes int64     `json:"row_bytes"`
	Entries  int64     `json:"entries"` // of the log
	Contents *Contents `json:"contents,omitempty"`
	Damage   []string  `json:"damage"` // what is wrong; empty: nothing
	TookMS   int64     `json:"took_ms"`
}

// Compacted is what CompactStorage has done.
type Compacted struct {
	Before int64 `json:"before"` // length of the table's file, bytes
	After  int64 `json:"after"`
	Rows   int64 `json:"rows"`
	TookMS int64 `json:"took_ms"`
}

// offlineFolder calls fn while the folder of a member is locked.
func offlineFolder(dir string, take func(dir string) (io.Closer, error), fn func(folder.Identity) error) error {
	id, err := folder.Inspect(dir)
	if err != nil {
		return err
	}
	lock, err := take(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	return fn(id)
}

// unreadable is the error for a table that cannot be opened.
func unreadable(err error) error {
	if errors.Is(err, syscall.EROFS) {
		return fault.New(fault.ReadOnly, "the node has ended in the middle of a checkpoint, and its table has to be written to before it can be read: copy the folder to another disk (cp -aL --sparse=always)")
	}
	return fault.New(fault.Damaged, "the table cannot be read: "+err.Error())
}

// StatStorage gives the figures of a data folder.
func StatStorage(dir string) (s StorageStats, err error) {
	err = offlineFolder(dir, folder.LockToLook, func(id folder.Identity) error {
		s, err = statStorage(dir, id)
		return err
	})
	return s, err
}

func statStorage(dir string, id folder.Identity) (s StorageStats, err error) {
	f, err := storage.Inspect(filepath.Join(dir, folder.Table))
	if err != nil {
		return s, unreadable(err)
	}
	s = StorageStats{
		NodeID: id.NodeID, ClusterID: f.ClusterID, Index: f.State.Index, StateHash: f.State.Hash.String(),
		TableBytes: f.FileBytes, FreeBytes: f.FreeBytes, PageSize: f.PageSize, Unfinished: f.Unfinished, Disk: folder.Fullest(folder.DiskOf, dir),
		LogBytes: int64(folder.LogSize(dir)),
	}
	v, err := openLogView(dir)
	if err != nil {
		return s, err
	}
	s.Log = LogRange{First: v.first, Last: v.last}
	return s, v.Close()
}

// CheckStorage reads all of a data folder, table and log, and looks for
// damage. It changes nothing. progress, if any, hears how many rows were read.
func CheckStorage(dir string, progress func(rows int64)) (r StorageReport, err error) {
	started := time.Now()
	err = offlineFolder(dir, folder.LockToLook, func(id folder.Identity) error {
		if r.StorageStats, err = statStorage(dir, id); err != nil {
			return err
		}
		var found *storage.CheckReport
		if r.Contents, found, err = checkTable(filepath.Join(dir, folder.Table), progress); err != nil {
			return err
		}
		r.Rows, r.RowBytes = found.Rows, found.RowBytes
		for _, err := range found.Damage {
			r.Damage = append(r.Damage, "table: "+err.Error())
		}
		return r.checkLog(dir, found.Meta)
	})
	if r.Damage == nil {
		r.Damage = []string{}
	}
	r.TookMS = time.Since(started).Milliseconds()
	return r, err
}

// Glance says what is wrong with log and table as far as that shows at once, with the code DAMAGED.
func Glance(dir string) error {
	return offlineFolder(dir, folder.LockToLook, func(folder.Identity) error {
		var at storage.Meta
		if table, err := storage.Inspect(filepath.Join(dir, folder.Table)); err == nil {
			at = table.Meta
		} else if !errors.Is(err, fs.ErrNotExist) { // the log may have all that it had
			return unreadable(err)
		}
		v, err := openLogView(dir)
		if err != nil {
			return err
		}
		if found := v.misfits(at); len(found) > 0 {
			err = fault.New(fault.Damaged, found[0])
		}
		return errors.Join(err, v.Close())
	})
}

// damagedEntries is how many damaged log entries are listed.
const damagedEntries = 20

// checkLog reads the whole log, and whether it fits the table.
func (r *StorageReport) checkLog(dir string, at storage.Meta) (err error) {
	v, err := openLogView(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	r.Damage = append(r.Damage, v.misfits(at)...)
	entries := raftfsm.NewLogStore(v.WAL, func(error) {})
	term, bad := uint64(0), 0
	for index := v.first; index <= v.last && index > 0 && bad < damagedEntries; index++ {
		l := new(raft.Log)
		err := entries.GetLog(index, l)
		switch {
		case err != nil:
			err = cmp.Or(errors.Unwrap(err), err) // without its index
		case l.Term < term:
			err = fmt.Errorf("it is of term %d, the one before of term %d", l.Term, term)
		case l.Type == raft.LogCommand:
			_, err = raftfsm.DecodeEntry(l.Data)
		}
		if err != nil {
			bad++
			r.Damage = append(r.Damage, fmt.Sprintf("log: entry %d: %v", index, err))
			continue
		}
		r.Entries++
		term = l.Term
	}
	return nil
}

// CompactStorage writes the table's file anew, without the pages that are free.
// What ends it before its end leaves the folder as it was.
func CompactStorage(dir string, progress func(rows int64)) (c Compacted, err error) {
	err = offlineFolder(dir, folder.Lock, func(folder.Identity) error {
		if err := roomForCopy(dir); err != nil {
			return err
		}
		r, err := storage.Compact(filepath.Join(dir, folder.Table), storage.CompactOptions{Progress: progress})
		if err != nil {
			return err
		}
		c = Compacted{Before: r.Before, After: r.After, Rows: r.Rows, TookMS: r.Took.Milliseconds()}
		return nil
	})
	return c, err
}

// roomForCopy fails unless the table's file can be written anew beside itself.
func roomForCopy(dir string) error {
	table := filepath.Join(dir, folder.Table)
	s, err := storage.Inspect(table)
	if err != nil {
		return unreadable(err)
	}
	if free := folder.DiskOf(table).Free; free > 0 && uint64(s.FileBytes-s.FreeBytes) > free {
		return fault.New(fault.NoSpace, fmt.Sprintf("the new file takes some %d bytes, the disk of %s has %d left", s.FileBytes-s.FreeBytes, table, free))
	}
	return nil
}
