package resp

import (
	"errors"

	"github.com/parlorchat/parlor/storage/command"
)

// To hash a password takes 19 MiB for some 20 ms, before the log and on the connection's goroutine. Some hundred
// connections that did so side by side would take gigabytes. So they wait at a gate whose bytes are commands.

// preparersFor is that gate's width on so many processors. With all of them taken a leader would be too slow for his office.
func preparersFor(processors int) int { return min(max(processors/2, 1), 4) }

// prepare gives the arguments that go into the log for a command that has a Prepare, or why none do:
// command.ErrBusy if its turn has not come in time, or the connection has ended.
func (s *session) prepare(spec *command.Spec, args [][]byte) ([][]byte, error) {
	if spec.Is(command.Costly) {
		gate := s.server.preparing
		s.depart()
		turn := gate.await(0, 1, s.server.requests.context().Done())
		if turn == nil {
			return nil, command.ErrBusy
		}
		defer gate.leave(turn)
		if s.guard.broken() {
			return nil, command.ErrBusy
		}
		gate.complete(turn, 1)
	}
	return spec.Prepare(args)
}

// prepareQueue prepares the commands of a transaction. One that is rejected has its error for a reply, as one that fails in
// the state machine does not stop the others. If one has missed its turn, none is to be carried out.
func (s *session) prepareQueue(queue []item) error {
	for i := range queue {
		it := &queue[i]
		if it.entry.spec.Prepare == nil {
			continue
		}
		switch args, err := s.prepare(it.entry.spec, it.args); {
		case errors.Is(err, command.ErrBusy):
			return err
		case err != nil:
			it.reply = command.Fail(err)
		default:
			it.args = args
		}
	}
	return nil
}
