//go:build kubernetes

package platforms

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"troupe/integration/harness"
	markdown "troupe/integration/tools/manual"
)

// limit bounds each wait for a condition.
const limit = 3 * time.Minute

// manual returns the shell blocks of a section of a page in docs/.
func manual(t *testing.T, page, heading string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile(inRepository("docs/" + page))
	must(t, err)
	blocks = markdown.Commands(string(text), heading)
	if blocks == nil {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return blocks
}

// command prepares a program that the end of ctx kills together with its children.
func command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 10 * time.Second
	return cmd
}

// output returns a command's standard output, even if it fails.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", cmd.Args[len(cmd.Args)-1], err, tail(string(out)), tail(stderr.String()))
	}
	return strings.TrimSpace(string(out)), err
}

func tail(text string) string { return text[max(0, len(text)-2500):] }

func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := output(cmd)
	must(t, err)
	return out
}

func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	harness.Eventually(t, limit, what, func() error {
		if t.Failed() {
			t.FailNow()
		}
		err := check()
		if err != nil {
			time.Sleep(500 * time.Millisecond)
		}
		return err
	})
}

// pause sleeps, and reports whether ctx has outlasted that.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Fatalf("%q is missing from:\n%s", want, tail(text))
	}
}

func equal(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}
