package core

import "github.com/parlorchat/parlor/storage/keyspace"

// Who of a department is here: online and connected. Each page view asks that, and a department may have a thousand
// agents. So they are passed until the answer is known, and of each only what decides is decoded.

// candidate is what assignment has to know of an agent who is here.
type candidate struct {
	id           string
	maxChats     int64
	lastAssigned int64
	chats        int64 // only where a function says so
}

// scannedAtOnce is how many agents are fetched at a time: by day one of the first few is here.
const scannedAtOnce = 8

// eachHere calls fn, in no order and until it returns false, with the agents of a department who are here, as they
// are stored. Those are in two sets, the department's and that of the connected: it goes through the smaller.
func eachHere(tx *keyspace.Tx, department string, fn func(candidate) bool) error {
	staff, connected := []byte(keyDepartmentAgents(department)), []byte(keyAgentsSeen)
	members, err := tx.SLen(staff)
	if err != nil {
		return err
	}
	leases, err := tx.ZLen(connected)
	if err != nil {
		return err
	}
	var ids []string
	for cursor := uint64(0); ; {
		ids = ids[:0]
		if members <= leases {
			cursor, err = tx.SScan(staff, cursor, scannedAtOnce, func(id []byte) { ids = append(ids, string(id)) })
		} else {
			cursor, err = tx.ZScan(connected, cursor, scannedAtOnce, func(id []byte, _ float64) { ids = append(ids, string(id)) })
		}
		if err != nil {
			return err
		}
		for _, id := range ids {
			if members > leases {
				if member, err := tx.SHas(staff, []byte(id)); err != nil {
					return err
				} else if !member {
					continue
				}
			}
			if c, here, err := loadCandidate(tx, id); err != nil || here && !fn(c) {
				return err
			}
		}
		if cursor == 0 {
			return nil
		}
	}
}

// loadCandidate reads an agent, and says whether he is here.
func loadCandidate(tx *keyspace.Tx, id string) (c candidate, here bool, err error) {
	var online, connected bool
	c.id = id
	err = tx.HEach([]byte(keyAgent(id)), func(name, value []byte) bool {
		tx.Work(1)
		switch string(name) {
		case "status":
			online = string(value) == AgentOnline
		case "connected":
			connected = string(value) == "1"
		case "max_chats":
			c.maxChats = unNum(string(value))
		case "last_assigned":
			c.lastAssigned = unNum(string(value))
		}
		return true
	})
	return c, online && connected, err
}

// ownHere gives the agents of a department whom the step has read, and who are here as it has left them, with their chats.
func (s *step) ownHere(department string) ([]candidate, error) {
	var own []candidate
	for _, r := range s.order {
		a, ok := r.obj.(*Agent)
		if !ok || r.removed || !a.here() {
			continue
		}
		member, err := s.SHas([]byte(keyDepartmentAgents(department)), []byte(a.ID))
		if err != nil {
			return nil, err
		}
		if member {
			own = append(own, candidate{id: a.ID, maxChats: a.MaxChats, lastAssigned: a.LastAssigned, chats: a.Chats})
		}
	}
	return own, nil
}

// storedHere gives the agents of a department who were here before the step, with their chats. What it says of one
// holds until the step reads him.
func (s *step) storedHere(department string) ([]candidate, error) {
	stored, known := s.stored[department]
	if known {
		return stored, nil
	}
	err := eachHere(s.Tx, department, func(c candidate) bool {
		stored = append(stored, c)
		return true
	})
	for i := 0; i < len(stored) && err == nil; i++ {
		stored[i].chats, err = s.SLen([]byte(keyAgentChats(stored[i].id)))
	}
	if s.stored == nil {
		s.stored = map[string][]candidate{}
	}
	s.stored[department] = stored
	return stored, err
}

// hasRead says whether the step has a copy of an agent, which then counts instead of what is stored.
func (s *step) hasRead(agent string) bool { return s.records[keyAgent(agent)] != nil }
