package command

import (
	"cmp"
	"strconv"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// MemoryKey is a hash in database 0: the id of each member of the group, and how many bytes of memory it has, or 0.
const MemoryKey = "system:memory"

const (
	// usualMemory is what a member is taken to have that does not know.
	usualMemory = 1 << 30
	// A budget has room for the longest command. What fills the largest one takes longer than clients wait.
	leastBudget, mostBudget = 128 << 20, 2 << 30
	// mostWork takes a node some seconds: clients, who wait for ten, are to hear that it was not enough.
	mostWork = 40_000_000
)

// BudgetOf tells what the commands of one log entry may take (keyspace.Tx.Afford); of memory three
// eighths of what the smallest member has. It follows from the state, so all members refuse the same commands.
func BudgetOf(tx *keyspace.Tx) keyspace.Cost {
	budget := int64(mostBudget) // also for what was written before members told
	tx.Select(0)
	_ = tx.HEach([]byte(MemoryKey), func(_, value []byte) bool { // nobody but members writes it
		memory, _ := strconv.ParseInt(string(value), 10, 64)
		budget = min(budget, cmp.Or(memory, usualMemory)/8*3)
		return true
	})
	return keyspace.Cost{Memory: max(budget, leastBudget), Work: mostWork}
}

// ErrBudget is why a request that by itself takes more memory than the budget is not done.
func ErrBudget(budget int64) *Error {
	return Errorf("OOM", "a write or transaction would take more than the "+strconv.FormatInt(budget>>20, 10)+" MB of memory that the group's smallest node has for it, "+
		"nothing was changed: do it in parts, by ranges or counts, or give all nodes more memory")
}

var (
	// ErrSlowWrite is why a request that by itself is more work than the budget is not done.
	ErrSlowWrite = Errorf("TOOSLOW", "a write or transaction would hold up the group for too long, nothing was changed: "+
		"do it in parts, with fewer commands or keys at a time")
	// ErrSlowRead is the reply of a read in the log that the budget has too little left for.
	ErrSlowRead = Errorf("TOOSLOW", "the reads among these writes would take too much of the node's time or memory, this one was left out and the writes were not: "+
		"read large keys outside of transactions that write")
)
