package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/parlorchat/parlor/node/folder"
)

// TestAnOperatorHearsThatHisDataIsInMemory: one node has its data folder on a
// tmpfs, one only its log, the third nothing. All start, and two say so.
func TestAnOperatorHearsThatHisDataIsInMemory(t *testing.T) {
	t.Parallel()
	g := layOutGroup(t, 3, demoSite())
	var temp unix.Statfs_t
	if err := unix.Statfs(g.dir, &temp); err != nil || temp.Type != unix.EXT4_SUPER_MAGIC && temp.Type != unix.XFS_SUPER_MAGIC {
		t.Skipf("temporary folders are on neither ext4 nor XFS: type %#x, %v", temp.Type, err)
	}
	inMemory := [][]string{{g.members[0].dataDir}, {filepath.Join(g.members[1].dataDir, folder.Log)}, nil}
	for i, m := range g.members {
		for _, dir := range inMemory[i] {
			giveDisk(t, m, dir, "mode=0700")
		}
	}
	if err := g.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	warning := regexp.MustCompile(`level=WARN msg="acknowledged writes may be lost.* dir=(\S+) found="tmpfs at `)
	for i, m := range g.members {
		var named []string
		for _, match := range warning.FindAllStringSubmatch(tail(m.logFile, 1000), -1) {
			named = append(named, match[1])
		}
		if !slices.Equal(named, inMemory[i]) {
			t.Errorf("%s warns of %q, and has %q in memory", m.name, named, inMemory[i])
		}
	}
}
