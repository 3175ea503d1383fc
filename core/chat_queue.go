package core

import (
	"slices"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// maxTold is how many of a queue are told that they have moved up: a long
// queue in which everybody was told of each step would be mostly events.
const maxTold = 20

// noteQueue remembers who stands where at the head of a department's queue,
// before the step changes it for the first time.
func (s *step) noteQueue(department string) error {
	if slices.Contains(s.moved, department) {
		return nil
	}
	s.moved = append(s.moved, department)
	head, err := s.headOfQueue(department)
	for i, chat := range head {
		s.told[chat] = int64(i) + 1
	}
	return err
}

// headOfQueue gives the chats that are next in a department's queue.
func (s *step) headOfQueue(department string) ([]string, error) {
	var chats []string
	err := s.ZEachRank([]byte(keyQueue(department)), 0, maxTold, false, func(chat []byte, _ float64) bool {
		chats = append(chats, string(chat))
		return true
	})
	return chats, err
}

// tellMovedUp tells those at the head of the queues that the step changed who
// stand further to the front than they know.
func (s *step) tellMovedUp() error {
	for _, department := range s.moved {
		head, err := s.headOfQueue(department)
		if err != nil {
			return err
		}
		for i, id := range head {
			n := int64(i) + 1
			if knows, ok := s.told[id]; ok && knows <= n {
				continue
			}
			c, err := s.chat(id)
			if err != nil {
				return err
			}
			if err := s.emitChat(EventChatQueued, c, ChatData{Position: n}); err != nil {
				return err
			}
		}
	}
	return nil
}

// watchQueues keeps up to date in which departments somebody waits though nobody
// is there who could take him, and until when he does.
func (s *step) watchQueues() error {
	for _, department := range slices.Concat(s.moved, s.staffed) {
		if err := s.watchQueue(department); err != nil {
			return err
		}
	}
	return nil
}

func (s *step) watchQueue(department string) error {
	waiting, err := s.ZLen([]byte(keyQueue(department)))
	if err != nil {
		return err
	}
	inVain := false
	if waiting > 0 {
		here, err := s.anyoneHere(department, "")
		if err != nil {
			return err
		}
		inVain = !here
	}
	_, noted, err := s.ZScore([]byte(keyQueuesDue), []byte(department))
	switch {
	case err != nil:
	case inVain && !noted:
		_, err = s.ZAdd([]byte(keyQueuesDue), []byte(department), float64(s.Now+QueueGrace))
	case !inVain && noted:
		_, err = s.ZRem([]byte(keyQueuesDue), []byte(department))
	}
	return err
}

// dueQueues gives up to limit departments in which somebody waits and nobody has
// been for QueueGrace.
func dueQueues(tx *keyspace.Tx, now int64, limit int) ([]string, error) {
	if early, err := resumedWithin(tx, now, QueueGrace); err != nil || early {
		return nil, err
	}
	return dueMembers(tx, keyQueuesDue, now, limit)
}

// closeQueues ends up to limit chats that wait where nobody has been for
// QueueGrace.
func (s *step) closeQueues(limit int) (int64, error) {
	departments, err := dueQueues(s.Tx, s.Now, limit)
	if err != nil {
		return 0, err
	}
	var chats []string
	for _, department := range departments {
		err := s.ZEachRank([]byte(keyQueue(department)), 0, int64(limit-len(chats)), false, func(chat []byte, _ float64) bool {
			chats = append(chats, string(chat))
			return true
		})
		if err != nil {
			return 0, err
		}
	}
	return int64(len(chats)), s.each(chats, (*step).miss)
}

// miss ends a waiting chat that nobody is there to take. Its visitor is as one who
// asks now: he has found nobody.
func (s *step) miss(chat string) error {
	c, err := s.chat(chat)
	if err != nil {
		return err
	}
	c.Missed = true
	if err := s.end(c, Party{Type: FromSystem}); err != nil {
		return err
	}
	v, err := s.visitor(c.Visitor)
	if err != nil || v.Status == VisitorLeft {
		return err
	}
	return s.nobodyThere(v)
}
