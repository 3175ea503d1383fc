package raftfsm

import (
	"math"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// An entry is in memory until all of it is done, on every node, and some bytes of it can stand for gigabytes or hours: a
// COPY of a key that is larger than memory, thousands of searches in a long list. It would end or stop all nodes, and
// again after each restart. So the commands of an entry have a budget (command.BudgetOf).

const (
	// Who begins before this part of the budget is spent has all of it, so that what a request may take does not
	// depend on its neighbours. As much memory again is kept for small requests of others, of smallCost bytes at most.
	budgetPart = 16
	smallCost  = 64 << 10
	// These parts of the work the writes and the reads of a request have whatever others have spent. Reads have
	// more, since the writes beside them are done even if they are not.
	writesPart, readsPart = 1024, 64
	// replyCopies is how often a reply is in memory on its way to the client.
	replyCopies = 2
	// heavyStep is the bytes that FSM.Heavy counts as one.
	heavyStep = 8 << 20
)

// account is of one thing that the requests of an entry take. What was undone stays spent: it has taken time.
type account struct {
	budget, spent int64
	from, most    int64 // what was spent before the request that runs, and what that may take
}

// open gives a request what is left, and so much at least.
func (a *account) open(least int64) {
	a.from, a.most = a.spent, a.budget
	if a.spent > a.budget/budgetPart {
		a.most = max(a.budget-a.spent, least)
	}
}

func (a *account) taken() int64 { return a.spent - a.from }
func (a *account) left() int64  { return a.most - a.taken() }

// refuse says why a request that has run out is not done: final if to try again would be in vain.
func (a *account) refuse(final error) error {
	if a.most == a.budget {
		return final
	}
	return command.ErrBusy
}

// purse is what the commands of an entry may still take.
type purse struct {
	memory, work account // of writes: the same on every node
	reading      account // the work of reads, which only the node of their client carries out
	free         int64   // the work of the request that runs which is in no account
	refusal      error   // why the request that runs is not done; nil as long as its writes could be afforded
}

func newPurse(budget keyspace.Cost) purse {
	return purse{memory: account{budget: budget.Memory}, work: account{budget: budget.Work}, reading: account{budget: budget.Work}}
}

// open is called before each request. Its commands share what it is given.
func (p *purse) open() {
	m := &p.memory
	m.open(min(m.budget+2*(m.budget/budgetPart)-m.spent, smallCost))
	p.work.open(p.work.budget / writesPart)
	p.reading.open(p.reading.budget / readsPart)
	p.free, p.refusal = 0, nil
}

// final is the refusal of a request that is too much by itself; nil if it is done, or refused for its neighbours.
func (p *purse) final() *command.Error {
	if why, _ := p.refusal.(*command.Error); why != command.ErrBusy {
		return why
	}
	return nil
}

// worked is the work of the request so far, on this node.
func (p *purse) worked() int64 {
	return keyspace.Cost{Memory: p.memory.taken(), Work: p.work.taken() + p.reading.taken()}.AllWork()
}

// pay runs what all nodes do for a request, if it can be afforded. If not it sets refusal, and the caller has to roll back.
//
// The work of the chat's and the group's own commands is free: no client of the store is to make them fail,
// and which rows they look at may differ between programs.
func (p *purse) pay(tx *keyspace.Tx, free bool, fn func()) {
	most, lack := keyspace.Cost{Memory: p.memory.left(), Work: p.work.left()}, keyspace.LackOfMemory
	if free {
		most.Work = math.MaxInt64
	}
	if most.Memory > 0 {
		var spent keyspace.Cost
		spent, lack = tx.Afford(most, fn)
		if p.memory.spent += spent.Memory; free {
			p.free += spent.Work
		} else {
			p.work.spent += spent.Work
		}
	}
	switch lack {
	case keyspace.LackOfMemory:
		p.refusal = p.memory.refuse(command.ErrBudget(p.memory.budget))
	case keyspace.LackOfTime:
		p.refusal = p.work.refuse(command.ErrSlowWrite)
	}
}

// read runs a read, or says that it cannot be afforded. The writes of its request do not depend on that. What a
// read has gathered is garbage afterwards, so each has all the memory.
func (p *purse) read(tx *keyspace.Tx, fn func()) error {
	left := p.reading.left()
	if left <= 0 {
		return command.ErrSlowRead
	}
	spent, lack := tx.Afford(keyspace.Cost{Memory: p.memory.budget, Work: left}, fn)
	if lack != keyspace.NoLack {
		p.reading.spent += left // each further one might fetch megabytes to learn that they are too many
		return command.ErrSlowRead
	}
	p.reading.spent += spent.AllWork()
	return nil
}
