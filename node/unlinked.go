package node

import (
	"cmp"
	"context"

	"github.com/parlorchat/parlor/node/fault"
)

// A file that is removed, replaced or emptied while it is open takes writes and syncs as before, and
// the next start finds nothing of them. So a member looks now and then whether its files are still its own.

// watchingFiles does that until ctx ends, or one is gone.
func (n *Node) watchingFiles(ctx context.Context) {
	for n.housekeep(ctx) {
		if mishap := cmp.Or(n.db.Mishap(), n.logFiles.Mishap()); mishap != "" {
			n.loseFile(mishap)
			return
		}
	}
}

// loseFile ends a member that has others, so that nobody counts on its disk. The only one has the last
// copy: it refuses writes and stays, for a backup to be taken. That holds for good, since what
// comes back under the name may be another file.
func (n *Node) loseFile(mishap string) {
	what := mishap + " while this node ran"
	if !n.onlyVoter() {
		n.opt.Fatal(fault.New(fault.Damaged, what+": what it acknowledged from now on would not last"))
		return
	}
	why := fault.New(fault.Damaged, what+", so it takes no more writes. Run `parlor backup` before you stop it "+
		"(if the data folder is gone, make an empty one first); then restore the backup into an empty folder, or, if the file was only moved, move it back and start it again")
	n.unlinked.Store(why)
	n.log.Error("a file of this node is gone", "err", why)
}

// Unlinked says why this member, the only one, takes no writes: a file of it is gone. nil: none is.
func (n *Node) Unlinked() error {
	if why := n.unlinked.Load(); why != nil {
		return refused{why}
	}
	return nil
}
