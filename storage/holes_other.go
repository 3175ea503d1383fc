//go:build !linux

package storage

import (
	"errors"
	"os"
)

var errNoHoles = errors.New("this system makes no holes in files")

func holesHelp(*os.File) bool { return false }

func onZFS(*os.File) bool { return false }

func makeHole(*os.File, span) error { return errNoHoles }

func isHole(*os.File, span) bool { return false }
