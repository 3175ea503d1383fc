package redis

import "github.com/parlorchat/parlor/storage/command"

// Match says whether s matches a pattern as KEYS, PSUBSCRIBE and ACL rules
// write them. It takes at most len(s) times len(pattern) steps.
func Match(s, pattern []byte) bool { return glob(s, pattern) }

// matches is Match within a command. Patterns and names of the usual lengths take
// far fewer steps than they might.
func matches(c *command.Call, s, pattern []byte) bool {
	const usual = 64 << 10
	if steps := len(s) * len(pattern); steps > usual {
		c.Work(steps / stepsOfARow)
	}
	return glob(s, pattern)
}
