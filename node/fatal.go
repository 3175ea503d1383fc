package node

import (
	"log/slog"
	"os"
)

// endProcess is the default of Options.Fatal, for the member of a data folder.
func endProcess(log *slog.Logger, dir string) func(reason error) {
	return func(reason error) {
		log.Error("stopping at once, the data is as of the last acknowledged write", "reason", withRoom(dir, reason))
		dropSockets()
		os.Exit(1)
	}
}
