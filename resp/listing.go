package resp

import "github.com/parlorchat/parlor/storage/command"

// A list of all connections, channels or users may have tens of megabytes, and no Store gives seats to those who make
// it. So each such command has seats of its own, in which its replies wait at the exit as long reads do (exit.go).

// listingSeats is how many calls of one such command go on at a time.
const listingSeats = 2

var errListing = command.Errorf("BUSY", "others are being given this list; ask outside of MULTI, where the command waits for its turn")

// list carries out such a command, and returns when there is room for its reply. depart is to be called when that is emitted.
func (s *session) list(e *entry, args [][]byte) command.Reply {
	s.depart() // those who have seats may need the room
	select {
	case e.seats <- struct{}{}:
	default:
		if err := s.awaitSeat(e.seats); err != nil {
			return command.Fail(err)
		}
	}
	defer func() { <-e.seats }()
	reply := s.runLocal(e, args)
	if bytes := reply.Size(); bytes >= longReply {
		s.awaitExit(bytes)
	}
	return reply
}

// listAtOnce is for a transaction, which cannot wait: it has its other replies in hand.
func (s *session) listAtOnce(e *entry, args [][]byte) (command.Reply, error) {
	select {
	case e.seats <- struct{}{}:
		defer func() { <-e.seats }()
		return e.local(s, args)
	default:
		return command.Reply{}, errListing
	}
}
