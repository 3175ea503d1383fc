package resp

import (
	"context"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

var errUserBusy = command.Errorf("ERR", "others change the same user at the same time, nothing was changed; try again")

// changeUser replaces a user in the whole group by what change makes of a copy of it, or of a new one.
func (s *session) changeUser(name string, change func(u *aclUser) error) error {
	const tries = 10
	for range tries {
		u, revision, err := s.storedUser(name)
		if err != nil {
			return err
		}
		if err := change(u); err != nil {
			return err
		}
		replies, err := s.writeUsers(command.Request{
			Commands: []command.Args{command.New("SET", string(aclKey(name)), u.rules()), announceUser(name, s.userName())},
			Watches:  []command.Watch{{Key: aclKey(name), Revision: revision}},
		})
		if err != nil || len(replies) > 0 { // else somebody has changed it just now
			return err
		}
	}
	return errUserBusy
}

// storedUser gives a copy of a user as the group has it, or a new one, and the revision of its key.
func (s *session) storedUser(name string) (u *aclUser, revision uint64, err error) {
	if u = newACLUser(name); name == defaultUser {
		u = impliedDefault(s.server.config.Password)
	}
	err = s.readUsers(func(tx *keyspace.Tx) error {
		revision = tx.Revision(aclKey(name))
		rules, ok, err := tx.Get(aclKey(name))
		if ok {
			u = parseACLUser(s.server.catalog, name, string(rules))
		}
		return err
	})
	return u, revision, err
}

// deleteUsers deletes those of some users that there are, in one step, and tells how many.
func (s *session) deleteUsers(names [][]byte) (int64, error) {
	found := map[string]struct{}{}
	err := s.readUsers(func(tx *keyspace.Tx) error {
		for _, name := range names {
			if len(name) <= maxUserName && tx.Type(aclKey(string(name))) != keyspace.None {
				found[string(name)] = struct{}{}
			}
		}
		return nil
	})
	if err != nil || len(found) == 0 {
		return 0, err
	}
	commands := []command.Args{command.New("DEL")}
	for _, name := range sortedKeys(found) {
		commands[0] = append(commands[0], aclKey(name))
		commands = append(commands, announceUser(name, s.userName()))
	}
	replies, err := s.writeUsers(command.Request{Commands: commands})
	if err != nil {
		return 0, err
	}
	return replies[0].Int, nil
}

// readUsers runs fn, as look does, on the database of the users as the group has it.
func (s *session) readUsers(fn func(tx *keyspace.Tx) error) error {
	if err := s.readIndex(); err != nil {
		return notCaughtUp(err, true)
	}
	err := s.server.look(func(tx *keyspace.Tx) error {
		tx.Select(0)
		return fn(tx)
	})
	if err != nil {
		return storeError(err, command.ErrUnconfirmed)
	}
	return nil
}

// writeUsers proposes a change of users. It is in force on this node when that returns, and on
// the others when they have applied it. There are no replies if a watched key has changed.
func (s *session) writeUsers(req command.Request) ([]command.Reply, error) {
	s.changing.Store(true)
	defer s.changing.Store(false)
	res := s.propose([]command.Request{req})[0]
	if err := failureOf(res); err != nil {
		return nil, err
	}
	s.server.loadACL(s)
	return res.Replies, nil
}

// ResetDefaultUser forgets what was defined for the user default, in the whole
// group: from then on it may do everything again, with the password of each
// node's configuration, or without one for programs on the same machine. It is
// for who runs the machine and is locked out; other users stay as they are.
// The change holds on each node when that has applied it.
func ResetDefaultUser(ctx context.Context, store Store) error {
	res := store.Propose(ctx, []command.Request{{Commands: []command.Args{
		command.New("DEL", string(aclKey(defaultUser))),
		announceUser(defaultUser, "the admin socket"),
	}}})[0]
	return failureOf(res)
}

// announceUser gives the command that goes with each change of a user. No node reads a user again who is not announced.
func announceUser(name, by string) command.Args {
	return command.New("XADD", aclChanges, "MAXLEN", "1000", "*", "user", name, "by", by)
}

// failureOf gives the error of a request, or of the first of its commands that has one.
func failureOf(res command.Result) error {
	if res.Err != nil {
		return storeError(res.Err, command.ErrUnknownOutcome)
	}
	for _, r := range res.Replies {
		if err := r.Err(); err != nil {
			return err
		}
	}
	return nil
}
