package server

import (
	"context"
	"io"

	"github.com/parlorchat/parlor/node"
)

// RestoreNew makes the data folder that of the first member of a new group
// with the state of a backup, and keeps the addresses for Run.
func RestoreNew(ctx context.Context, o Options, backup io.Reader) (node.Formed, node.Restored, error) {
	if err := o.checkListening(); err != nil {
		return node.Formed{}, node.Restored{}, err
	}
	formed, restored, err := node.RestoreNew(ctx, o.memberOptions(Table()), backup)
	if err != nil {
		return node.Formed{}, node.Restored{}, err
	}
	return formed, restored, keepAddresses(o.Dir, addresses{HTTP: o.HTTP, RESP: o.RESP})
}

// Recover goes on with the member of a data folder after the majority of its
// group was lost: see node.Recover.
func Recover(ctx context.Context, o Options, keep []string, save string) (node.Recovered, error) {
	return node.Recover(ctx, o.memberOptions(Table()), keep, save)
}
