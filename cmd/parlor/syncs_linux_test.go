package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A sync that is left out changes nothing until the power fails, so no test that kills processes misses it.
// make powercut does, in twenty minutes and by chance. Here strace tells what two nodes ask of the kernel.
func TestNothingCountsBeforeItIsOnDisk(t *testing.T) {
	t.Parallel()
	g := layOutGroup(t, 2, nil)
	if real, _ := filepath.EvalSymlinks(g.dir); real != g.dir {
		t.Skip("the folder for temporary files is behind a link: strace would have two names for each file")
	}
	for _, m := range g.members {
		m.program = traced(t)
	}
	if err := g.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	first, c := g.members[0], dialRaw(t, g.members[0].resp)
	defer c.close()

	// A majority of two is both.
	for i := range 10 {
		var before []int
		for _, m := range g.members {
			before = append(before, len(m.calls(t)))
		}
		c.doEach(t, "SET answered:# 1", 1, func(int) string { return strconv.Itoa(i) })
		for j, m := range g.members {
			if since := m.calls(t)[before[j]:]; !appendsAndSyncs(since) {
				t.Fatalf("a write is answered, and %s has not synced it: %v", m.name, since)
			}
		}
	}

	// So many rows that their checkpoint has a journal; then all else that makes or replaces files.
	c.doEach(t, "SET row:# "+strings.Repeat("v", 1000), 3000, strconv.Itoa)
	backup := filepath.Join(g.dir, "noon.parlor")
	g.mustParlor(t, first, "backup", backup)
	g.mustParlor(t, first, "restore", backup, "--yes")
	g.agree(t)
	for _, m := range slices.Backward(g.members) {
		m.terminate(t)
	}
	g.mustParlor(t, first, "storage", "compact")
	g.mustParlor(t, first, "recover", "--yes-i-accept-data-loss")

	named := map[string]bool{}
	for _, m := range g.members {
		traces, _ := filepath.Glob(m.program + ".*")
		for _, trace := range traces {
			for _, fault := range unsynced(readCalls(t, trace), g.dir, named) {
				t.Errorf("a process of %s: %s", m.name, fault)
			}
		}
	}
	for _, name := range []string{"checkpoint.journal", "data.db", "node.json", "noon.parlor"} {
		if !named[name] {
			t.Errorf("no file was renamed to %s: the story or the reading of it is out of date", name)
		}
	}
}

// traced gives a program that is this one, and leaves the calls of each process in a file beside it.
// strace has written a call down before it returns. Syncs are slow, so that an answer that does not wait overtakes them.
func traced(t *testing.T) (program string) {
	const strace = "strace --daemonize --follow-forks --seccomp-bpf --decode-fds=path --string-limit=0 --quiet=all --signal=none" +
		" --trace=write,pwrite64,writev,copy_file_range,fsync,fdatasync,openat,mkdirat,unlinkat,?renameat,renameat2 --inject=fdatasync:delay_enter=5ms"
	if out, err := exec.Command("sh", "-c", strace+" --output=/dev/null true").CombinedOutput(); err != nil {
		t.Skipf("strace does not work here: %v: %s", err, out)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program = filepath.Join(t.TempDir(), "traced")
	// By a process of its own: a file that this one has open while another test forks cannot be run.
	script := fmt.Sprintf("#!/bin/sh\nexec %s --output=\"$0.$$\" '%s' \"$@\"\n", strace, self)
	if out, err := exec.Command("sh", "-c", `printf %s "$1" > "$2" && chmod +x "$2"`, "sh", script, program).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}

// call is what a process has done to a file or folder: write, sync, make, remove, or rename it to another.
type call struct{ does, path, to string }

// calls gives those of the running node so far.
func (m *member) calls(t *testing.T) []call {
	p, _ := m.process()
	return readCalls(t, m.program+"."+strconv.Itoa(p.Pid))
}

var (
	tracedCall = regexp.MustCompile(`(?m)^(\w+)\((.*)\) += \d`)  // that has succeeded
	tracedPath = regexp.MustCompile(`<([^>]*)>(?:, "([^"]+)")?`) // a descriptor, and a name from there
)

// wholeCalls joins the halves of calls between which other threads have made some, where they end. strace does
// that itself with --successful-only, but was seen to lose calls then.
func wholeCalls(trace string) string {
	var whole strings.Builder
	begun := map[string]string{}
	for line := range strings.Lines(trace) {
		thread, rest, _ := strings.Cut(line, " ")
		rest = strings.TrimLeft(rest, " ")
		if first, ok := strings.CutSuffix(rest, " <unfinished ...>\n"); ok {
			begun[thread] = first
		} else if _, second, ok := strings.Cut(rest, " resumed>"); ok {
			whole.WriteString(begun[thread] + second)
		} else {
			whole.WriteString(rest)
		}
	}
	return whole.String()
}

func readCalls(t *testing.T, trace string) (calls []call) {
	t.Helper()
	text, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range tracedCall.FindAllStringSubmatch(wholeCalls(string(text)), -1) {
		var paths []string
		for _, p := range tracedPath.FindAllStringSubmatch(line[2], -1) {
			if filepath.IsAbs(p[2]) {
				p[1] = ""
			}
			paths = append(paths, filepath.Join(p[1], p[2]))
		}
		switch name := line[1]; {
		case len(paths) == 0:
		case strings.HasPrefix(name, "rename"):
			calls = append(calls, call{"rename", paths[0], paths[1]})
		case strings.HasSuffix(name, "sync"):
			calls = append(calls, call{does: "sync", path: paths[0]})
		case name == "unlinkat":
			calls = append(calls, call{does: "remove", path: paths[0]})
		case name == "mkdirat", name == "openat" && strings.Contains(line[2], "O_CREAT"):
			calls = append(calls, call{does: "make", path: paths[0]})
		case name != "openat":
			calls = append(calls, call{does: "write", path: paths[len(paths)-1]})
		}
	}
	return calls
}

// appendsAndSyncs says whether a file of the log is written, and synced after that.
func appendsAndSyncs(calls []call) bool {
	at := slices.IndexFunc(calls, func(c call) bool { return c.does == "write" && strings.HasSuffix(c.path, ".wal") })
	return at >= 0 && slices.Contains(calls[at:], call{does: "sync", path: calls[at].path})
}

// mayBeLost are the files without which a start does as well, and what the nodes print.
var mayBeLost = regexp.MustCompile(`(/lock|/checkpoint\.journal\.tmp|/free\.sum|/log/(last|spare)[^/]*|\.log)$`)

// unsynced tells where a process that has ended well relies on something below dir that it has not synced.
// It notes the names that files were renamed to.
func unsynced(calls []call, dir string, named map[string]bool) (faults []string) {
	contents, names := map[string]bool{}, map[string]bool{} // that are not on disk
	there := map[string]bool{}                              // to open these with O_CREAT makes nothing
	renamed := map[string]string{}                          // a call has the name that its file had when it began
	for _, c := range calls {
		if !strings.HasPrefix(c.path, dir) {
			continue
		}
		if c.does == "write" || c.does == "sync" {
			c.path = cmp.Or(renamed[c.path], c.path)
		}
		switch c.does {
		case "make":
			delete(renamed, c.path)
			if !there[c.path] {
				names[c.path] = true
			}
		case "write":
			contents[c.path], there[c.path] = true, true
			if journal := filepath.Join(filepath.Dir(c.path), "checkpoint.journal"); filepath.Base(c.path) == "data.db" && names[journal] {
				faults = append(faults, c.path+" is written before the journal's name is on disk")
			}
		case "sync":
			delete(contents, c.path)
			maps.DeleteFunc(names, func(path string, _ bool) bool { return filepath.Dir(path) == c.path })
		case "rename":
			if contents[c.path] && !mayBeLost.MatchString(c.to) {
				faults = append(faults, c.to+" gets its name before it is on disk")
			}
			names[c.to], there[c.to], named[filepath.Base(c.to)] = true, true, true
			renamed[c.path] = c.to
			delete(renamed, c.to)
			delete(contents, c.to)
			fallthrough
		case "remove":
			delete(contents, c.path)
			delete(names, c.path)
			delete(there, c.path)
		}
	}
	for what, paths := range map[string]map[string]bool{"what is in ": contents, "the name of ": names} {
		for path := range paths {
			if !mayBeLost.MatchString(path) {
				faults = append(faults, what+path+" is not on disk at the end")
			}
		}
	}
	return slices.Compact(faults)
}
