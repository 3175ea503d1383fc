// Package eventloop serves many sockets with few threads.
//
// With a goroutine for each connection, a short command costs, besides the
// read and the write, a read that finds nothing, a way through the runtime's
// poller and a switch. Here one goroutine waits for the input of many
// connections, and what a connection has asked for is answered right there, if
// that does not have to wait. Whoever does have to wait takes the connection
// over and uses it as any other net.Conn.
//
// At any time a connection has an owner, or it rests. The owner gives it up
// with Rest; when input comes to a connection that rests, the loop calls the
// function that Serve was given, which owns it from then on. That function must
// not wait for anything: all connections of the loop would. Who wants just that has
// Hooks.Lull.
//
// A call of the system costs more than what it does for a short message. So a loop
// reads from all connections whose input came at once in one call, and Write writes
// to many.
//
// The package knows sockets and TLS, and nothing of what is said on them. It works on
// Linux; elsewhere New fails with errors.ErrUnsupported.
package eventloop

import "errors"

// ErrAgain is what TryRead fails with when there is nothing to read yet.
var ErrAgain = errors.New("no input yet")

// Hooks are what a loop calls between connections; loop is its number from 0. Each may
// be nil.
type Hooks struct {
	// Turned is called when it has served all that came at once, or some that took long.
	Turned func(loop int)
	// Lull is called after a turn when nothing more has come, and every few turns if
	// something always has. It may wait, as all connections of the loop do then, and
	// says whether it has.
	Lull func(loop int) (waited bool)
	// HeldUp says whether the loops may be waiting for long after all. Meanwhile connections are
	// served on goroutines, but for those of the turn that waits. Any goroutine calls it.
	HeldUp func() bool
}
