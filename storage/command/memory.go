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
)

// BudgetOf tells how many bytes of memory the commands of one log entry may take (keyspace.Tx.Afford): three
// eighths of what the smallest member has. It follows from the state, so all members refuse the same commands.
func BudgetOf(tx *keyspace.Tx) int64 {
	budget := int64(mostBudget) // also for what was written before members told
	tx.Select(0)
	_ = tx.HEach([]byte(MemoryKey), func(_, value []byte) bool { // nobody but members writes it
		memory, _ := strconv.ParseInt(string(value), 10, 64)
		budget = min(budget, cmp.Or(memory, usualMemory)/8*3)
		return true
	})
	return max(budget, leastBudget)
}

// ErrBudget is why a request that by itself takes more than the budget is not done.
func ErrBudget(budget int64) *Error {
	return Errorf("OOM", "a write or transaction would take more than the "+strconv.FormatInt(budget>>20, 10)+" MB of memory that the group's smallest node has for it, "+
		"nothing was changed: do it in parts, by ranges or counts, or give all nodes more memory")
}
