//go:build slow

package daemon

import (
	"bufio"
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func builtWithCgo(t *testing.T) bool {
	t.Helper()
	binary, err := harness.BinaryPath(harness.Troupe)
	if err != nil {
		t.Fatal(err)
	}
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(info.String(), "CGO_ENABLED=1")
}

const timerMain = `
func main() {
	if _, err := coarsenTimers(); err != nil {
		panic(err)
	}
	println("set")
	time.Sleep(time.Minute)
}
`

// startTimerCodeWithoutCgo runs the daemon's file that sets the timer slack as a program, and returns its pid. Building
// the whole daemon without cgo would compile most dependencies a second time.
func startTimerCodeWithoutCgo(t *testing.T) int {
	t.Helper()
	source, err := os.ReadFile("../../../cmd/node/internal/process/timerslack_linux.go")
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(t.TempDir(), "timers")
	text := strings.Replace(string(source), "package process", "package main", 1) + timerMain
	if err := os.WriteFile(program+".go", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(harness.Context(t, 10*limit), "go", "build", "-o", program, program+".go")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	cmd := exec.CommandContext(harness.Context(t, limit), program)
	output, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	if line, err := bufio.NewReader(output).ReadString('\n'); line != "set\n" {
		t.Fatalf("the program printed %q, %v", line, err)
	}
	return cmd.Process.Pid
}
