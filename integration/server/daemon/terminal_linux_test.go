//go:build slow

package daemon

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"troupe/integration/harness"
)

// terminalSession is a member whose controlling terminal closes with window.
type terminalSession struct {
	server *harness.Server
	cmd    *exec.Cmd
	window *os.File
	log    string
}

// startOnTerminal runs a shell script, whose arguments are the member's command line.
func startOnTerminal(t *testing.T, script string) terminalSession {
	harness.TroupeOnly(t, "every SIGHUP kills etcd")
	window, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	succeed(t, err)
	t.Cleanup(func() { window.Close() })
	succeed(t, unix.IoctlSetPointerInt(int(window.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(window.Fd()), unix.TIOCGPTN)
	succeed(t, err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	succeed(t, err)
	defer tty.Close()
	program, err := harness.BinaryPath(harness.Troupe)
	succeed(t, err)

	s := terminalSession{server: harness.New(t, harness.Options{}), window: window, log: filepath.Join(t.TempDir(), "log")}
	// The tests themselves may run under nohup.
	s.cmd = exec.Command("env", "--default-signal=HUP", "sh", "-c", script, "sh", program, "--log-outputs", s.log)
	s.cmd.Args = append(s.cmd.Args, s.server.Flags()...)
	s.cmd.Stdin = tty
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	succeed(t, s.cmd.Start())
	t.Cleanup(func() {
		_ = syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL) // the group's ID stays reserved until Wait
		_ = s.cmd.Wait()
	})
	awaitInFile(t, s.log, harness.ReadyMessage)
	return s
}

func TestHangup_AClosedTerminalStopsTheMember(t *testing.T) {
	t.Parallel()
	for _, script := range []string{`exec "$@"`, `"$@"; exit`} {
		s := startOnTerminal(t, script)
		succeed(t, s.window.Close())
		awaitInFile(t, s.log, "terminal has closed")
		harness.Eventually(t, time.Minute, "the next start gets the ports and the data", s.server.Run)
		harness.Serves(t, s.server)
	}
}

func TestHangup_ReloadsOnAnOpenTerminal(t *testing.T) {
	t.Parallel()
	s := startOnTerminal(t, `exec "$@"`)
	succeed(t, s.cmd.Process.Signal(syscall.SIGHUP))
	awaitInFile(t, s.log, "reopens log files")
	harness.Serves(t, s.server)
}

func TestHangup_NohupOutlivesTheTerminal(t *testing.T) {
	t.Parallel()
	s := startOnTerminal(t, `exec nohup "$@" 3<&0`)
	succeed(t, s.window.Close())
	awaitInFile(t, s.log, "reopens log files")
	harness.Serves(t, s.server)
}
