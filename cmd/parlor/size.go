package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// parseRate reads bytes per second; 0 in text is no limit, -1 as a number.
func parseRate(text string) (int64, error) {
	n, err := parseSize(text)
	if err == nil && n == 0 {
		n = -1
	}
	return n, err
}

var sizeUnits = []struct {
	name  string
	bytes int64
}{
	{"KIB", 1 << 10}, {"MIB", 1 << 20}, {"GIB", 1 << 30},
	{"KB", 1 << 10}, {"MB", 1 << 20}, {"GB", 1 << 30},
	{"K", 1 << 10}, {"M", 1 << 20}, {"G", 1 << 30}, {"B", 1},
}

// parseSize reads a number of bytes: 100, 32MB, 1GB. Units are powers of 1024.
func parseSize(text string) (int64, error) {
	number, unit := strings.ToUpper(strings.TrimSpace(text)), int64(1)
	for _, u := range sizeUnits {
		if cut, ok := strings.CutSuffix(number, u.name); ok {
			number, unit = cut, u.bytes
			break
		}
	}
	n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
	if err != nil || n < 0 || n > (1<<62)/unit {
		return 0, fmt.Errorf("%q is not a number of bytes such as 100, 32MB or 1GB", text)
	}
	return n * unit, nil
}

// isTerminal says whether somebody looks at what is written there.
func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	null, _ := os.Stat(os.DevNull) // nil is the same as no file
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && !os.SameFile(info, null)
}
