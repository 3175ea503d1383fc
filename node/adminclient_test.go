package node

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
)

func TestWhatAMemberHasNotAnsweredMayHaveBeenDone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	admin := NewAdmin(dir)
	change := func(ctx context.Context) error { return admin.RevokeToken(ctx, "token") }
	look := func(ctx context.Context) error { _, err := admin.Tokens(ctx); return err }
	wantCode(t, change(t.Context()), fault.Unreachable)

	path := folder.Socket(dir) // elsewhere, if the folder's name is long
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	defer os.RemoveAll(filepath.Dir(path))
	socket, err := net.Listen("unix", path)
	must(t, err)
	defer socket.Close()
	for _, ends := range []bool{true, false} { // else it stands still until the operator gives up
		for code, ask := range map[string]func(context.Context) error{fault.Unknown: change, fault.Unreachable: look} {
			ctx, giveUp := context.WithCancel(t.Context())
			answer := make(chan error)
			go func() { answer <- ask(ctx) }()
			conn, err := socket.Accept()
			must(t, err)
			_, err = conn.Read(make([]byte, 1))
			must(t, err)
			if ends {
				conn.Close()
			} else {
				giveUp()
			}
			wantCode(t, <-answer, code)
			conn.Close()
			giveUp()
		}
	}
}
