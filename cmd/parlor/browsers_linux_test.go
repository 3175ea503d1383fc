package main

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Visitors and agents chat through a load balancer and over bad lines, while nodes stand still or die and backups
// are restored. After each round every window and console must show what the group has.
func TestBrowsersShowWhatTheGroupHas(t *testing.T) {
	rounds, _ := strconv.Atoi(os.Getenv("PARLOR_BROWSERS"))
	if rounds == 0 {
		t.Skip("takes minutes and needs Node: make browsers")
	}
	g := startGroup(t, 3, demoSite(), "--rate-limits=false")
	tell := startBrowsers(t, g)
	chat := func() { time.Sleep(rand.N(2 * time.Second)) } // nothing is waited for: faults are to come at any moment
	faults := []func(m *member){
		func(m *member) {
			p, _ := m.process()
			standStill(rand.N(2*time.Second), p)
		},
		func(m *member) {
			if err := m.kill(); err != nil {
				t.Fatal(err)
			}
			chat()
			if err := g.startMember(m); err != nil {
				t.Fatal(err)
			}
		},
		func(m *member) {
			file := filepath.Join(t.TempDir(), "backup.parlor")
			g.mustParlor(t, m, "backup", file)
			chat()
			g.mustParlor(t, m, "restore", file, "--yes", "--without-backup")
		},
	}
	for round := range rounds {
		tell("go")
		chat()
		faults[round%len(faults)](g.members[rand.N(len(g.members))])
		chat()
		t.Logf("round %d: %s", round+1, tell("check"))
	}
}

// startBrowsers runs web/src/test/crowd with Node. tell gives it a word, and fails unless the answer is good.
func startBrowsers(t *testing.T, g *localGroup) (tell func(word string) string) {
	script := filepath.Join(t.TempDir(), "crowd.js")
	bundle := exec.Command("go", "run", "github.com/evanw/esbuild/cmd/esbuild", "src/test/crowd/main.ts", "--bundle", "--platform=node", "--outfile="+script,
		"--alias:preact=./vendor/preact/dist/preact.mjs", "--alias:preact/hooks=./vendor/preact/hooks/dist/hooks.mjs")
	bundle.Dir = "../../web"
	if out, err := bundle.CombinedOutput(); err != nil {
		t.Fatalf("bundling: %v\n%s", err, out)
	}
	crowd := exec.CommandContext(t.Context(), "node", "--experimental-websocket", "--no-warnings", script)
	for _, m := range g.members {
		crowd.Args = append(crowd.Args, "http://"+m.http)
	}
	crowd.Stderr = os.Stderr
	in, _ := crowd.StdinPipe()
	out, _ := crowd.StdoutPipe()
	if err := crowd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = crowd.Wait() })
	answers := bufio.NewScanner(out)
	return func(word string) string {
		if _, err := fmt.Fprintln(in, word); err != nil || !answers.Scan() || !strings.HasPrefix(answers.Text(), "ok") {
			t.Fatalf("%s: %s (%v)", word, answers.Text(), err)
		}
		return answers.Text()
	}
}
