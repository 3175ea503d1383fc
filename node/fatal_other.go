//go:build !linux

package node

// dropSockets leaves them to the exit.
func dropSockets() {}
