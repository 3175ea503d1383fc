package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// raft handles a heartbeat on the goroutine of its connection, which nobody
// waits for. One that brings a new term is written to the log's files; if they
// were closed meanwhile, raft panics. So none is handled after Close.

// SetHeartbeatHandler is part of raft.Transport.
func (t *Transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.Wire.SetHeartbeatHandler(func(rpc raft.RPC) {
		t.beats.RLock()
		defer t.beats.RUnlock()
		if t.hasEnded() {
			rpc.Respond(nil, raft.ErrTransportShutdown)
			return
		}
		t.hear()
		handle(rpc)
	})
}

// hear notes a sign of life of a leader.
func (t *Transport) hear() { t.heard.Store(int64(time.Since(t.made))) }

// silence is how long ago the last one was.
func (t *Transport) silence() time.Duration {
	return time.Since(t.made) - time.Duration(t.heard.Load())
}

// Close is part of raft.WithClose. It waits for heartbeats that are being
// handled.
func (t *Transport) Close() error {
	t.beats.Lock()
	if !t.hasEnded() {
		close(t.ended)
	}
	t.beats.Unlock()
	return t.Wire.Close()
}

func (t *Transport) hasEnded() bool {
	select {
	case <-t.ended:
		return true
	default:
		return false
	}
}
