//go:build !linux

package main

import "os"

const dataSync = os.O_SYNC
