package main

import "syscall"

// dataSync opens a file so that a write waits for its bytes, as the log's do, and not for the file's times.
const dataSync = syscall.O_DSYNC
