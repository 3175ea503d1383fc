package resp

import "github.com/parlorchat/parlor/storage/command"

// bulkCommands is from how many commands on what a connection sends at once is bulk; so is what has bulkyWrites bytes.
const bulkCommands = 16

// markBulk lets others pass the requests of one connection, if they are much. It marks all or none, which so keep their order.
func markBulk(reqs []command.Request) {
	if much(reqs) {
		for i := range reqs {
			reqs[i].Bulk = true
		}
	}
}

func much(reqs []command.Request) bool {
	commands, bytes := 0, 0
	for i := range reqs {
		for _, args := range reqs[i].Commands {
			for _, arg := range args {
				bytes += len(arg)
			}
			if commands++; commands >= bulkCommands || bytes >= bulkyWrites {
				return true
			}
		}
	}
	return false
}
