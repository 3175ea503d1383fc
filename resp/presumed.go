package resp

import (
	"errors"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// A key that has expired a moment ago may yet be renewed, by a write that is on its way through the log (see
// keyspace.Tx.Presumed). No client is to see it gone and then back, so who comes upon one reads again when that is known.

var errPresumed = errors.New("a key has expired only just now")

// presumed says whether what was read must not be answered. READONLY promises nothing of the kind.
func (s *session) presumed(tx *keyspace.Tx) bool { return tx.Presumed() && !s.localReads }

// certainly has look call fn, and if that gives errPresumed, once more as of a time that the group has settled since.
func (s *session) certainly(look func(func(*keyspace.Tx) error) error, fn func(*keyspace.Tx) error) error {
	if err := look(fn); !errors.Is(err, errPresumed) {
		return err
	}
	if err := s.awaitGroup(s.server.store.SettleTime); err != nil {
		return err
	}
	return look(func(tx *keyspace.Tx) error {
		tx.PresumeNothing()
		return fn(tx)
	})
}
