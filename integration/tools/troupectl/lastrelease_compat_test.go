//go:build compat

package troupectl

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// Scripts rely on the standard output and the exit status. The wording of errors and warnings may change.
func TestScripts_RunAsWithTheLastRelease(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	text, err := os.ReadFile("testdata/scripts.txt")
	must(t, err)
	var lines []string
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	// Both runs use the same ports, and so get the same IDs.
	s := harness.New(t, harness.Options{Args: []string{"--bcrypt-cost=4"}})
	before := runScript(t, s, harness.LastReleaseCtlPath(t), lines)
	now := runScript(t, s, harness.TroupeCtlPath(t), lines)
	for i, line := range lines {
		if now[i].Stdout != before[i].Stdout || now[i].Code != before[i].Code {
			t.Errorf("%slast release: %#v\nthis tree:    %#v", line, before[i], now[i])
		}
	}
}

// runScript runs the lines against an empty member. It checks their statuses, since two failures would also be equal.
func runScript(t *testing.T, s *harness.Server, program string, lines []string) (outputs []harness.Output) {
	must(t, os.RemoveAll(s.Dir))
	s.Start(t)
	defer s.Kill(t)
	dir := t.TempDir()
	must(t, os.Symlink(program, filepath.Join(dir, "troupectl")))
	shell := troupectl(t, s.URL).with("PATH=" + dir + ":" + os.Getenv("PATH"))
	shell.path = "bash"
	for _, line := range lines {
		status, script, _ := strings.Cut(line, " ")
		out := shell.run(t, "-eo", "pipefail", "-c", `cd "$0"; `+script, dir)
		if strconv.Itoa(out.Code) != status {
			t.Errorf("%s%s: %#v", line, program, out)
		}
		outputs = append(outputs, out)
	}
	return outputs
}
