package resp

import (
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/redis"
)

func (s *session) selectDB(args [][]byte) (command.Reply, error) {
	db, err := redis.ParseDB(args[1])
	if err != nil {
		return command.Reply{}, err
	}
	s.db.Store(int32(db))
	return command.OK, nil
}

// dbIndex is the database that the connection has selected.
func (s *session) dbIndex() uint8 { return uint8(s.db.Load()) }

// placeCommands notes in which database each command of a transaction runs,
// which began in db: SELECT holds for those after it.
func (t *transaction) placeCommands(db uint8) {
	for i := range t.queue {
		it := &t.queue[i]
		it.db = db
		if it.entry.spec.Name != "SELECT" {
			continue
		}
		if n, err := redis.ParseDB(it.args[1]); err == nil {
			db = n
		}
	}
}
