package core

import (
	"math/rand/v2"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// What time has come for is what nobody has looked at for long: in a table that is larger than memory it is on the disk
// only. A tick that waited for each row of a hundred chats would keep all writers waiting with it.

// each does the same for all ids, up to the first error. While the table is cold, it has their rows read together.
// So do is called for other steps than s as well, and must have no effect beyond the one that it is given.
func (s *step) each(ids []string, do func(s *step, id string) error) error {
	for i, id := range ids {
		if i%keyspace.LoadedTogether == 0 && s.Cold() {
			s.rehearse(ids[i:min(i+keyspace.LoadedTogether, len(ids))], do)
		}
		if err := do(s, id); err != nil {
			return err
		}
	}
	return nil
}

// rehearse takes a step for each id that leaves no trace: see keyspace.Tx.Rehearse.
func (s *step) rehearse(ids []string, do func(s *step, id string) error) {
	call := *s.Call
	call.Rand = rand.New(new(rand.PCG))
	s.Rehearse(len(ids), func(tx *keyspace.Tx, i int) error {
		call.Tx = tx
		trial := newStep(&call)
		if err := do(trial, ids[i]); err != nil {
			return err
		}
		return trial.flush()
	})
}
