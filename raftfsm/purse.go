package raftfsm

import "github.com/parlorchat/parlor/storage/command"

// An entry is in memory until all of it is done, on every node, and some bytes of it can stand for gigabytes: a COPY
// of a key that is larger than memory, or a thousand of smaller ones. One that no node has the memory for would end
// them all, and again after each restart. So the writes of an entry have a budget (command.BudgetOf).

const (
	// Who begins before this part of the budget is spent has all of it, so that what a command may take does not
	// depend on its neighbours. As much again is kept for small commands of others, of smallCost bytes at most.
	budgetPart = 16
	smallCost  = 64 << 10
	// replyCopies is how often a reply is in memory on its way to the client.
	replyCopies = 2
	// heavyStep is the bytes that FSM.Heavy counts as one.
	heavyStep = 8 << 20
)

// purse is what the writes of an entry may still take; bytes. What was undone stays spent: it has taken time.
type purse struct {
	budget, spent int64
	// refused: a write of this request was. So are those behind it, which may count on it: a DEL after a COPY.
	refused bool
}

// pay runs a write if it can be afforded. After an error the caller has to roll back.
func (p *purse) pay(spec *command.Spec, call *command.Call, args [][]byte) (reply command.Reply, err error) {
	part := p.budget / budgetPart
	most := p.budget
	if p.spent > part {
		most = max(p.budget-p.spent, min(p.budget+2*part-p.spent, smallCost))
	}
	if p.refused || most <= 0 {
		return reply, command.ErrBusy
	}
	spent, done := call.Afford(most, func() { reply, err = spec.Run(call, args) })
	p.spent, p.refused = p.spent+spent, !done
	switch {
	case done:
		return reply, err
	case most == p.budget:
		return reply, command.ErrBudget(p.budget)
	}
	return reply, command.ErrBusy
}
