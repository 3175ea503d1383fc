package main

import (
	"os"
	"os/exec"
	"testing"
)

// systemd does not start a node again whose settings are wrong. A disk that fails to give them may be back soon.
func TestAConfigFileThatItsDiskDoesNotGiveIsNoWrongUse(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]int{"/proc/self/mem": exitFailed, "/proc/self/none": exitWrongUse} {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "serve", "--config", path)
		if said, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != want {
			t.Errorf("with %s it ends with %d, not %d: %s", path, cmd.ProcessState.ExitCode(), want, said)
		}
	}
}
