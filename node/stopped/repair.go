package stopped

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/staging"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// Repaired is what RepairStorage has done.
type Repaired struct {
	Damage []string `json:"damage"` // what was wrong, the first of it; empty: nothing
	Saved  int64    `json:"saved"`  // rows of the table's file
	Mended int      `json:"mended"` // rows that followed from these, or are of the backup
}

// RepairStorage makes a damaged table what it was, or fails with the code DAMAGED and leaves it as it
// is. What cannot be had from the table itself is looked for in backup, which may be nil.
// progress, if any, hears how many rows were saved.
func RepairStorage(dir string, backup io.Reader, progress func(rows int64)) (r Repaired, err error) {
	err = offlineFolder(dir, folder.Lock, func(folder.Identity) error {
		if err := staging.Reap(dir); err != nil { // of a repair that was interrupted
			return err
		}
		if backup == nil {
			return r.repair(dir, nil, progress)
		}
		_, _, err := readBackup(backup, filepath.Join(dir, folder.Table), func(spare storage.Reader, _ storage.State) error { return r.repair(dir, spare, progress) })
		return err
	})
	return r, err
}

func (r *Repaired) repair(dir string, spare storage.Reader, progress func(rows int64)) error {
	if err := roomForCopy(dir); err != nil {
		return err
	}
	done, err := storage.Repair(filepath.Join(dir, folder.Table), storage.RepairOptions{
		Mend: func(saved storage.Reader, lost storage.Ranges) ([]storage.Row, error) {
			return keyspace.Mend(saved, spare, lost)
		},
		Verify: raftfsm.Verify, Progress: progress,
	})
	if errors.Is(err, storage.ErrDamaged) {
		advice := "name the latest backup with --from"
		if spare != nil {
			advice = "the backup does not have what is lost as it was last: try a later one, or make a new group of it with parlor restore"
		}
		return fault.New(fault.Damaged, fmt.Sprintf("the table cannot be made whole, and stays as it is (%v); %s", err, advice))
	}
	if err != nil {
		return fmt.Errorf("repairing the table: %w", err)
	}
	*r = Repaired{Damage: []string{}, Saved: done.Rows, Mended: done.Mended}
	for _, err := range done.Damage {
		r.Damage = append(r.Damage, err.Error())
	}
	return nil
}
