package node

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"github.com/parlorchat/parlor/node/folder"
)

// TestWhatRaftComplainsOf: a connection that this member closed is no news,
// any other failure is, once.
func TestWhatRaftComplainsOf(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, listener.Close())
	_, closed := listener.Accept()
	for _, c := range []struct {
		err  error
		want string
	}{
		{closed, "level=DEBUG"},
		{fmt.Errorf("reading: %w", closed), "level=DEBUG"},
		{errors.New("unexpected message"), "level=WARN"},
	} {
		var out bytes.Buffer
		l := newRaftLog(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})), "raft-net")
		for range 3 {
			l.Error("failed to decode incoming command", "error", c.err)
		}
		if first, _, _ := strings.Cut(out.String(), "\n"); !strings.Contains(first, c.want) {
			t.Errorf("%v is written as %s", c.err, first)
		}
		if c.want == "level=WARN" && strings.Count(out.String(), "\n") != 1 {
			t.Errorf("%v is written again and again", c.err)
		}
	}
}

// The names that the log's next file may get are taken.
func TestAMemberWhoseLogCannotGoOnSaysWhy(t *testing.T) {
	t.Parallel()
	const size = 64 << 10
	ended := make(chan error, 1)
	g := form(t, 1, func(o *Options) {
		o.Limits.SegmentBytes = size
		o.Fatal = func(err error) {
			select {
			case ended <- err:
			default: // a process would have ended with the first
			}
		}
	})
	m := g.members[0]
	dir := filepath.Join(m.opt.Dir, folder.Log)
	files, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	must(t, err)
	var last types.SegmentInfo
	_, err = fmt.Sscanf(filepath.Base(files[len(files)-1]), "%d-%x.wal", &last.BaseIndex, &last.ID)
	must(t, err)
	for i := range uint64(200) {
		must(t, os.Mkdir(filepath.Join(dir, segment.FileName(types.SegmentInfo{BaseIndex: last.BaseIndex + i, ID: last.ID + 1})), 0o700))
	}
	_, _ = try(t.Context(), m, "SET", "k", strings.Repeat("v", size))
	g.wait("it to end", func() bool { return len(ended) > 0 })
	if err := <-ended; !errors.Is(err, fs.ErrExist) {
		t.Errorf("it ends with %v", err)
	}
}
