package redis

import "github.com/parlorchat/parlor/storage/command"

// Match says whether s matches a pattern as KEYS, PSUBSCRIBE and ACL rules
// write them. It takes at most len(s) times len(pattern) steps.
func Match(s, pattern []byte) bool {
	match, _ := glob(s, pattern)
	return match
}

// matches is Match within a command. Patterns and names of the usual lengths take
// far fewer steps than they might, so theirs are counted afterwards.
func matches(c *command.Call, s, pattern []byte) bool {
	const usual = 64 << 10
	if steps := len(s) * len(pattern); steps > usual {
		c.Work(steps / stepsOfARow)
	}
	match, steps := glob(s, pattern)
	if steps >= stepsOfARow {
		c.Work(steps / stepsOfARow)
	}
	return match
}
