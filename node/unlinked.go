package node

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/parlorchat/parlor/node/fault"
)

// A file that is removed while it is open takes writes and syncs as before, and is gone with
// the process. So a member looks now and then whether its files still have their names.

// watchingFiles does that until ctx ends, or one is gone.
func (n *Node) watchingFiles(ctx context.Context) {
	every := time.NewTicker(n.opt.Timing.Housekeep)
	defer every.Stop()
	for {
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
		if path := n.missingFile(); path != "" {
			n.loseFile(path)
			return
		}
	}
}

// loseFile ends a member that has others, so that nobody counts on its disk. The only one has the last
// copy: it refuses writes and stays, for a backup to be taken. That holds for good, since what
// comes back under the name may be another file.
func (n *Node) loseFile(path string) {
	what := path + " was removed or moved while this node ran"
	if !n.onlyVoter() {
		n.opt.Fatal(fault.New(fault.Damaged, what+": what it acknowledged from now on would not last"))
		return
	}
	why := fault.New(fault.Damaged, what+", so it takes no more writes. Run `parlor backup` before you stop it; "+
		"then move the file back and start it again, or restore the backup")
	n.unlinked.Store(why)
	n.log.Error("a file of this node is gone", "err", why)
}

// missingFile gives the path of a file of table or log that is in use and not there; "": all are.
func (n *Node) missingFile() string {
	if _, err := os.Stat(n.db.Path()); errors.Is(err, fs.ErrNotExist) {
		return n.db.Path()
	}
	return n.logFiles.Missing()
}

// Unlinked says why this member, the only one, takes no writes: a file of it is gone. nil: none is.
func (n *Node) Unlinked() error {
	if why := n.unlinked.Load(); why != nil {
		return refused{why}
	}
	return nil
}
