package resp

import (
	"maps"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// userTexts are the users as the state had them at one instant.
type userTexts struct {
	rules  map[string]string // by name
	change keyspace.StreamID // the last entry of aclChanges then; zero: none, or not known
}

// readTexts gives the users as they are now. It reads only those who have changed since known, if the state
// can tell who they are: else a script that makes thousands would have each read thousands of times.
func (s *Server) readTexts(known userTexts) (now userTexts, err error) {
	var names []string
	var told bool
	err = s.look(func(tx *keyspace.Tx) (err error) {
		tx.Select(0)
		if names, told, err = changedUsers(tx, known.change); err != nil {
			return err
		}
		if !told {
			names = allUsers(tx)
		}
		now, err = textsOf(tx, names)
		return err
	})
	if err != nil || !told {
		return now, err
	}
	rules := maps.Clone(known.rules)
	for _, name := range names {
		delete(rules, name)
	}
	maps.Copy(rules, now.rules)
	return userTexts{rules: rules, change: now.change}, nil
}

// changedUsers names who was made, changed or deleted behind an entry of aclChanges. That cannot be told when
// the entry is not there: those behind it may have been trimmed as well.
func changedUsers(tx *keyspace.Tx, since keyspace.StreamID) (names []string, told bool, err error) {
	err = tx.XEach([]byte(aclChanges), since, keyspace.MaxStreamID, false, func(id keyspace.StreamID, fields [][]byte) bool {
		if told {
			names = append(names, string(fields[1])) // see announceUser
		} else {
			told = id == since
		}
		return told
	})
	return names, told, err
}

func allUsers(tx *keyspace.Tx) (names []string) {
	tx.EachKey([]byte(aclPrefix), func(key []byte, typ keyspace.Type) bool {
		if typ == keyspace.String {
			names = append(names, string(key[len(aclPrefix):]))
		}
		return true
	})
	return names
}

// textsOf reads those of some users that there are.
func textsOf(tx *keyspace.Tx, names []string) (t userTexts, err error) {
	t.rules = make(map[string]string, len(names))
	for _, name := range names {
		rules, exists, err := tx.Get(aclKey(name))
		if err != nil {
			return t, err
		}
		if exists {
			t.rules[name] = string(rules)
		}
	}
	t.change, err = tx.XLast([]byte(aclChanges))
	return t, err
}
