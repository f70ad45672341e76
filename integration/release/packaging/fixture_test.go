//go:build slow

package packaging

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

const timeout = time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return string(data)
}

func contains(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Fatalf("%q is missing from:\n%s", want, text)
	}
}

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
	const limit = 10 * time.Minute // promtool's test of the alerts takes minutes on a busy machine
	out := harness.Run(t, harness.Command{Program: command[0], Args: command[1:], Limit: limit})
	if out.Code != 0 {
		t.Fatalf("%q: exit status %d\n%s%s", command, out.Code, out.Stdout, out.Stderr)
	}
	return strings.TrimSpace(out.Stdout + out.Stderr)
}
