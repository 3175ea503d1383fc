package raftfsm

import (
	"math/rand/v2"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// While one command after the other waits for the disk, the whole group does one write for each request that a disk
// answers. So then the next ones are rehearsed (keyspace.Tx.Rehearse). Nodes differ in whether they do that, and in nothing that comes of it.

// nearWaits is within how many commands two have to wait for the disk. Where fewer do, to run all of them twice takes longer than a fast disk.
const nearWaits = 8

// upcoming is a command that has not run yet.
type upcoming struct {
	spec *command.Spec
	args [][]byte
	db   uint8
	op   int
}

// lookAhead is called after the i-th command of a request, and told whether it has waited for the disk.
func (x *run) lookAhead(req *command.Request, i int, waited bool) {
	f := x.fsm
	switch {
	case x.op < x.rehearsed:
	case !waited:
		f.wary = max(f.wary-1, 0)
	default:
		if f.wary > 0 {
			x.rehearse(x.upcoming(req, i+1))
		}
		f.wary = nearWaits
	}
}

// upcoming gives the next commands of the window that this node will run, from the i-th of the present request on. They count as rehearsed then.
func (x *run) upcoming(req *command.Request, i int) (all []upcoming) {
	x.rehearsed = x.op + 1
	add := func(commands []command.Args, db uint8, reads bool) {
		for _, args := range commands[:min(len(commands), x.op+1+windowCommands-x.rehearsed)] {
			if spec := carriedOut(x.fsm.cfg.Table, args, reads); spec != nil {
				all = append(all, upcoming{spec, args, db, x.rehearsed})
			}
			x.rehearsed++
		}
	}
	add(req.Commands[i:], x.db, x.request != 0)
	for i := range x.behind {
		it := &x.behind[i]
		add(it.Request.Commands, it.Request.DB, x.fsm.awaited(it))
	}
	return all
}

func (x *run) rehearse(commands []upcoming) {
	var source rand.PCG
	call := x.fsm.call
	call.Rand = rand.New(&source)
	x.tx.Rehearse(len(commands), func(tx *keyspace.Tx, i int) error {
		c := &commands[i]
		call.Tx, call.Op = tx, c.op
		x.seedFor(&source, c.op)
		return c.spec.Rehearse(&call, c.db, c.args)
	})
}
