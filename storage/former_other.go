//go:build !linux

package storage

import "os"

// openRaw: elsewhere a file that is replaced goes at once, and has no holes.
func openRaw(string) (*os.File, error) { return nil, nil }

func hasName(*os.File) bool { return true }
