package raftfsm

import "github.com/parlorchat/parlor/storage/command"

// An entry is in memory until all of it is done, on every node, and some bytes of it can stand for gigabytes: a COPY
// of a key that is larger than memory, or a thousand of smaller ones. One that no node has the memory for would end
// them all, and again after each restart. So the writes of an entry have a budget (command.BudgetOf).

const (
	// Who begins before this part of the budget is spent has all of it, so that what a request may take does not
	// depend on its neighbours. As much again is kept for small requests of others, of smallCost bytes at most.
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

	// Of the request that runs:
	from, most int64 // what was spent before it, and what it may take
	refusal    error // why it is not done; nil as long as its writes could be afforded
}

// open is called before each request. Its writes share what it is given.
func (p *purse) open() {
	p.from, p.most, p.refusal = p.spent, p.budget, nil
	if part := p.budget / budgetPart; p.spent > part {
		p.most = max(p.budget-p.spent, min(p.budget+2*part-p.spent, smallCost))
	}
}

// pay runs a write if it can be afforded. After an error the caller has to roll back.
func (p *purse) pay(spec *command.Spec, call *command.Call, args [][]byte) (reply command.Reply, err error) {
	if left := p.from + p.most - p.spent; left > 0 {
		spent, done := call.Afford(left, func() { reply, err = spec.Run(call, args) })
		if p.spent += spent; done {
			return reply, err
		}
	}
	p.refusal = command.ErrBusy
	if p.most == p.budget { // to try again would be in vain
		p.refusal = command.ErrBudget(p.budget)
	}
	return reply, p.refusal
}
