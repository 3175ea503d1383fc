//go:build !linux

package storage

import "math"

// addressLimit is not looked at here.
func addressLimit() uint64 { return math.MaxUint64 }
