//go:build !linux

package storage

// WriteInPlace does nothing: it is for btrfs.
func WriteInPlace(string) {}

// CopiedOnWrite says no: it is for btrfs.
func CopiedOnWrite(string) bool { return false }
