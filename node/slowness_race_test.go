//go:build race

package node

// With the race detector a handshake or a snapshot on a busy machine takes longer than
// a test's leader would wait, and groups would do little else than elect. Looking
// after themselves as often as on a plain build would take the members a whole processor.
const slowness = 3
