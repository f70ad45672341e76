//go:build slow

package quickstart

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"troupe/integration/harness"
	"troupe/integration/tools/manual"
)

const (
	waitTimeout = 3 * time.Minute
	defaultPort = 2379
	ports       = 6
)

// quickStart holds the code blocks of the README's quick start, in their order.
type quickStart struct{ start, putAndGet, console, save, restore string }

// killLeader does what the quick start describes in words: it finds the leader in the output of troupectl status, and
// the leader's process in the table that troupe dev prints.
const killLeader = `LEADER=$(troupectl status | awk '$2 == "leader" {print $1}')
kill -9 $(awk -v name=$LEADER '$1 == name && $3 ~ /^http/ {print $2}' dev.log)`

// TestQuickStart types the code blocks into one shell. A command that a reader stops with Ctrl-C runs in the background
// instead. Apart from that, only ports and timeouts differ from what a reader gets.
func TestQuickStart(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "troupe dev")
	base := harness.FreePorts(t, ports)
	readme := readQuickStart(t, base)
	sh := startShell(t, base)
	const stopDev = "kill $DEV; wait $DEV"

	sh.enter(t, readme.start+" >dev.log & DEV=$!", `cluster is ready`)
	sh.enter(t, readme.putAndGet, `m\d +leader`, `OK\ngreeting\nhello\n`)
	sh.enter(t, readme.console+" & UI=$!", `http://127\.0\.0\.1:\d+/[A-Z2-7]{26}/\n`)
	sh.enter(t, "kill $UI; wait $UI")
	sh.enter(t, readme.save, `backup\.db`)
	sh.enter(t, stopDev, "All members have stopped")

	sh.enter(t, "rm dev.log\n"+readme.restore+" >dev.log & DEV=$!", `Restored revision`, `cluster is ready`)
	sh.enter(t, "troupectl get greeting", `^greeting\nhello\n`)
	sh.enter(t, stopDev, "All members have stopped")
}

// TestQuickStartSurvivesAKilledLeader checks that reads, writes and a watch go on after the leader is killed, and that
// a snapshot of the two remaining members restores the write that followed.
func TestQuickStartSurvivesAKilledLeader(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "troupe dev")
	base := harness.FreePorts(t, ports)
	readme := readQuickStart(t, base)
	sh := startShell(t, base)
	sh.enter(t, readme.start+" >dev.log & DEV=$!", `cluster is ready`)
	sh.enter(t, readme.putAndGet)
	sh.enter(t, "troupectl watch greeting --rev 1 & WATCH=$!", `PUT\ngreeting\nhello\n`)

	sh.enter(t, killLeader+"\ntroupectl get greeting\ntroupectl put greeting 'still here'",
		`^(watch: .*\n)*greeting\nhello\n`, `PUT\ngreeting\nstill here\n`, `is down: signal: killed`)

	sh.enter(t, readme.save+"\nkill $WATCH $DEV; wait $DEV", "All members have stopped")
	if events := strings.Count(sh.read("screen"), "PUT\n"); events != 2 {
		t.Errorf("the watch printed %d events, want 2", events)
	}
	sh.enter(t, "rm -r dev.log troupe-dev.etcd\n"+readme.restore+" >dev.log & DEV=$!", `cluster is ready`)
	sh.enter(t, "troupectl get greeting", `greeting\nstill here\n`)
}

func TestQuickStartReturnsIfDevFails(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "troupe dev")
	base := harness.FreePorts(t, ports)
	sh := startShell(t, base)
	must(t, os.WriteFile(filepath.Join(sh.dir, "troupe-dev.etcd"), nil, 0o600))
	sh.enter(t, "! "+readQuickStart(t, base).start, "not a directory")
}

// readQuickStart returns the quick start's code, with the ports moved to base. No block ends with a newline.
func readQuickStart(t *testing.T, base int) quickStart {
	readme, err := os.ReadFile("../../../README.md")
	must(t, err)
	var moves []string
	for i := range ports {
		moves = append(moves, fmt.Sprint(":", defaultPort+i), fmt.Sprint(":", base+i))
	}
	blocks := manual.Commands(strings.NewReplacer(moves...).Replace(string(readme)), "Quick start")
	var q quickStart
	fields := []*string{&q.start, &q.putAndGet, &q.console, &q.save, &q.restore}
	if len(blocks) != len(fields) {
		t.Fatalf("the quick start has %d code blocks, but the test knows %d", len(blocks), len(fields))
	}
	for i, block := range blocks {
		*fields[i] = strings.TrimSpace(block)
	}
	return q
}

// install returns a directory with both programs. troupe is a wrapper that moves the ports, and lengthens the
// election timeout so that a stalled machine does not change leaders in the middle of a put.
func install(t *testing.T, base int) string {
	dir := t.TempDir()
	troupe, err := harness.BinaryPath(harness.Troupe)
	must(t, err)
	wrapper := fmt.Sprintf("#!/bin/sh\nexec %q \"$@\" --base-port=%d -- --election-timeout=5000\n", troupe, base)
	must(t, os.WriteFile(filepath.Join(dir, "troupe"), []byte(wrapper), 0o755))
	must(t, os.Symlink(harness.TroupeCtlPath(t), filepath.Join(dir, "troupectl")))
	return dir
}

type shell struct {
	dir      string
	keyboard io.WriteCloser
	exited   chan struct{}
}

func startShell(t *testing.T, base int) *shell {
	sh := &shell{dir: t.TempDir(), exited: make(chan struct{})}
	screen, err := os.OpenFile(filepath.Join(sh.dir, "screen"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(t, err)
	defer screen.Close()
	cmd := exec.Command("sh", "-eu")
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = sh.dir, screen, screen, &syscall.SysProcAttr{Setpgid: true}
	cmd.Env = []string{
		"PATH=" + install(t, base) + ":" + os.Getenv("PATH"),
		fmt.Sprint("ETCDCTL_ENDPOINTS=127.0.0.1:", base), "ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m",
	}
	sh.keyboard, err = cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())
	// However the shell ends, it stops its own process group, which holds its background jobs.
	fmt.Fprintln(sh.keyboard, `trap exit TERM; trap 'trap "" TERM; kill 0; wait' EXIT`)
	go func() {
		_ = cmd.Wait() // enter reports an early exit
		close(sh.exited)
	}()
	t.Cleanup(func() {
		// The jobs get the signal too: one that comes as the shell exits can end it before its trap has stopped them.
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM)
		sh.keyboard.Close()
		select {
		case <-sh.exited:
		case <-time.After(waitTimeout):
			t.Errorf("the shell's jobs did not stop; killing them: %v", syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL))
		}
		t.Logf("screen:\n%s", sh.read("screen"))
		logs, _ := fs.Glob(os.DirFS(sh.dir), "*.log") // the pattern is valid
		for _, name := range logs {
			t.Logf("%s:\n%s", name, sh.read(name))
		}
	})
	return sh
}

func (sh *shell) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(sh.dir, name)) // it may not exist yet
	return string(text)
}

// enter types commands, and waits until they have succeeded and their output matches all patterns.
func (sh *shell) enter(t *testing.T, commands string, patterns ...string) {
	t.Helper()
	seen := len(sh.read("screen"))
	must(t, os.RemoveAll(filepath.Join(sh.dir, "finished")))
	fmt.Fprintf(sh.keyboard, "%s\necho >finished\n", commands)
	harness.Eventually(t, waitTimeout, commands, func() error {
		select {
		case <-sh.exited:
			t.Fatalf("a command failed in:\n%s", commands)
		default:
		}
		if sh.read("finished") == "" {
			return errors.New("still running")
		}
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(sh.read("screen")[seen:] + sh.read("dev.log")) {
				return fmt.Errorf("nothing matches %s", pattern)
			}
		}
		return nil
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
