//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/node/folder"
)

// TestRootBesideTheService: a node runs as a user of its own, and the operator
// works as root. What would leave files that the node cannot use is refused and
// says how to do it; the rest works, and the node starts whatever he tried.
func TestRootBesideTheService(t *testing.T) {
	if os.Geteuid() != 0 || runtime.GOOS != "linux" {
		t.Skip("only root can be several users, and only on Linux within one process")
	}
	g := layOutGroup(t, 1, nil)
	g.seed = "" // nobody but root could read it
	service := g.members[0]
	if err := os.Mkdir(service.dataDir, 0o700); err != nil {
		t.Fatal(err)
	}
	const owner = 12345
	if err := os.Chown(service.dataDir, owner, owner); err != nil {
		t.Fatal(err)
	}
	root := &member{name: "root", dataDir: service.dataDir}
	stranger := &member{name: "stranger", dataDir: service.dataDir, program: g.programOf(t, owner+1)}
	const advice = "sudo -u '#12345' parlor"

	g.refused(t, root, advice, "init", "--cluster", service.cluster)
	service.program = g.programOf(t, owner)
	if err := g.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	g.mustParlor(t, root, "status")
	g.refused(t, stranger, "NOTOWNER", "status")
	g.refused(t, stranger, advice, "status")
	g.refused(t, stranger, advice, "doctor")

	// A backup of before that root has made is the node's as well.
	noon := filepath.Join(g.dir, "noon.parlor")
	g.mustParlor(t, root, "backup", noon)
	g.mustParlor(t, root, "restore", noon, "--yes")
	saved, err := filepath.Glob(filepath.Join(folder.Backups(service.dataDir), "*"))
	if err != nil || len(saved) != 1 {
		t.Fatalf("restoring has saved %v, %v", saved, err)
	}
	g.mustParlor(t, service, "restore", saved[0], "--yes")

	// The service may drop its backups where it cannot see the others.
	drop := filepath.Join(g.dir, "drop")
	if err := errors.Join(os.Mkdir(drop, 0o700), os.Chmod(drop, 0o733)); err != nil {
		t.Fatal(err)
	}
	g.mustParlor(t, service, "backup", filepath.Join(drop, "night.parlor"))

	if err := service.kill(); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"serve"}, {"recover"}, {"storage", "compact"}, {"storage", "repair"}, {"storage", "check"}, {"log", "dump"},
		{"cluster", "reseed"}, {"reset", "--yes"},
	} {
		g.refused(t, root, advice, args...)
	}
	g.mustStart(t, service)
	if err := service.kill(); err != nil {
		t.Fatal(err)
	}

	// Where the folder is the top of a disk, what is root's there is in the way of no remedy.
	if err := os.Mkdir(filepath.Join(service.dataDir, "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
	g.mustParlor(t, service, "recover", "--yes-i-accept-data-loss")
	g.mustParlor(t, service, "reset", "--yes")
	g.mustParlor(t, service, "restore", saved[0], "--cluster", service.cluster)

	// Settings that the service could not read are found.
	password, settings := filepath.Join(g.dir, "password"), filepath.Join(service.dataDir, "parlor.yaml")
	for path, content := range map[string]string{password: "secret", settings: "resp-password-file: " + password} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	g.refused(t, root, settings+": permission denied", "config", "check", "--config", settings)
	if err := os.Chmod(settings, 0o644); err != nil {
		t.Fatal(err)
	}
	g.refused(t, root, password+": permission denied", "config", "check", "--config", settings)
	if err := os.Chmod(password, 0o644); err != nil {
		t.Fatal(err)
	}
	g.mustParlor(t, root, "config", "check", "--config", settings)

	// Files that are root's all the same are found.
	if err := os.Chown(filepath.Join(service.dataDir, "lock"), 0, 0); err != nil {
		t.Fatal(err)
	}
	g.refused(t, service, "sudo chown -R '#12345' "+service.dataDir, "serve")
	for _, m := range []*member{root, service} {
		program, err := m.executable()
		if err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command(program, "doctor", "--data-dir", m.dataDir).Output()
		if err == nil || !strings.Contains(string(out), "belongs to '#12345', but not "+filepath.Join(service.dataDir, "lock")) {
			t.Errorf("doctor says to %s (%v):\n%s", m.name, err, out)
		}
	}
}

// programOf is this program, run as another user.
func (g *localGroup) programOf(t *testing.T, uid int) string {
	t.Helper()
	setpriv, err := exec.LookPath("setpriv")
	if err != nil {
		t.Skip("there is no setpriv: ", err)
	}
	// Others may not look into the folders of a test.
	for _, dir := range []string{g.dir, filepath.Dir(g.dir)} {
		if err := os.Chmod(dir, 0o711); err != nil {
			t.Fatal(err)
		}
	}
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	shared := filepath.Join(g.dir, "parlor")
	if _, err := os.Stat(shared); err != nil {
		if out, err := exec.Command("cp", exe, shared).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	script := filepath.Join(g.dir, fmt.Sprintf("parlor-as-%d", uid))
	text := fmt.Sprintf("#!/bin/sh\ncd /\nexec %s --reuid %[2]d --regid %[2]d --clear-groups '%[3]s' \"$@\"\n", setpriv, uid, shared)
	if err := os.WriteFile(script, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return script
}
