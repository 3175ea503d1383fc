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

// A request has ten seconds from when the Store takes it. Behind a hundred long pipelines and before a slow disk that is
// not enough, and their clients are told BUSY or UNKNOWN. So they share what keeps the log busy,
// and the rest of each waits here, where it is only slow.

// bulkUnderWay is how many commands that is: twice what a follower sends ahead.
const bulkUnderWay = 8192

// shareOf is how many of its commands each of so many long pipelines sends at a time. The parts are alike,
// or the last might be too short to be bulk.
func shareOf(commands, pipelines int) int {
	most := max(bulkUnderWay/max(pipelines, 1), 2*bulkCommands)
	parts := (commands + most - 1) / most
	return (commands + parts - 1) / parts
}
