package main

import (
	"fmt"
	"os"
)

// standardStream stands for standard input or output where a backup's file is named.
const standardStream = "-"

// openBackup opens a backup to read it. It may be a pipe.
func openBackup(path string) (*os.File, error) {
	if path == standardStream {
		if isTerminal(os.Stdin) {
			return nil, wrongUsef("standard input is a terminal: give the file of a backup, or send one through a pipe")
		}
		return os.Stdin, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("opening the backup: %w", err)
	}
	return file, nil
}

// backupName names in a sentence what openBackup has opened.
func backupName(path string) string {
	if path == standardStream {
		return "standard input"
	}
	return path
}
