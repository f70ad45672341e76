//go:build compat

package packaging

import (
	"os/exec"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func skipWithout(t *testing.T, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
}

// run returns the output of a command that must succeed.
func run(t *testing.T, command ...string) string {
	t.Helper()
	out := harness.Run(t, harness.Command{Program: command[0], Args: command[1:]})
	if out.Code != 0 {
		t.Fatalf("%q: exit status %d\n%s%s", command, out.Code, out.Stdout, out.Stderr)
	}
	return strings.TrimSpace(out.Stdout + out.Stderr)
}
