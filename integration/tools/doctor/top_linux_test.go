//go:build compat

package doctor

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// terminal is troupectl top on a pseudo-terminal.
type terminal struct {
	t             *testing.T
	keyboard, tty *os.File
	cmd           *exec.Cmd
	before        unix.Termios

	mu     sync.Mutex
	output []byte
}

func startTop(t *testing.T, endpoint string) *terminal {
	t.Helper()
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	must(t, err)
	must(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	must(t, err)
	p := &terminal{t: t, keyboard: os.NewFile(uintptr(fd), "ptmx")}
	p.tty, err = os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	t.Cleanup(func() { _, _ = p.keyboard.Close(), p.tty.Close() })
	p.before = p.mode()
	p.resize(200, 100)
	p.cmd = exec.CommandContext(harness.Context(t, 5*clustertest.Timeout), harness.TroupeCtlPath(t), "top",
		"--interval=500ms", "--endpoints", endpoint, "--dial-timeout=30s", "--command-timeout=30s")
	p.cmd.Env, p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = []string{"TERM=xterm"}, p.tty, p.tty, p.tty
	must(t, p.cmd.Start())
	go func() { _, _ = io.Copy(p, p.keyboard) }()
	p.shows("watch/hub")
	return p
}

func (p *terminal) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.output = append(p.output, b...)
	return len(b), nil
}

func (p *terminal) mode() unix.Termios {
	mode, err := unix.IoctlGetTermios(int(p.tty.Fd()), unix.TCGETS)
	must(p.t, err)
	return *mode
}

func (p *terminal) resize(columns, rows uint16) {
	must(p.t, unix.IoctlSetWinsize(int(p.tty.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: columns, Row: rows}))
}

func (p *terminal) shows(pattern string) {
	p.t.Helper()
	want := regexp.MustCompile(pattern)
	harness.Eventually(p.t, clustertest.Timeout, pattern, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if strings.ContainsRune(string(p.output), '\a') {
			p.t.Fatal("a key reached the terminal unescaped")
		}
		if !want.Match(p.output) {
			return fmt.Errorf("%q", p.output[max(0, len(p.output)-6000):])
		}
		return nil
	})
}

// endsAfter types the keys, and requires a clean exit with the terminal restored.
func (p *terminal) endsAfter(keys string) {
	p.t.Helper()
	_, err := p.keyboard.WriteString(keys)
	must(p.t, err)
	p.shows(`\x1b\[\?7h\x1b\[\?25h\x1b\[\?1049l$`)
	must(p.t, p.cmd.Wait())
	if p.mode() != p.before {
		p.t.Error("the terminal's mode was not restored")
	}
}

func TestTop(t *testing.T) {
	c := newCluster(t, clustertest.Options{Kinds: mixed, Args: []string{"--election-timeout=1000"}})
	c.Start(t)
	first, second, etcd := c.Members[0], c.Members[1], c.Members[2]
	first.Client(t).Watch(t.Context(), "\x1b]0;hostile\a/", clientv3.WithPrefix())

	p := startTop(t, etcd.URL)
	p.shows("hostile")
	p.shows(etcd.Name + " +etcd")
	p.shows(second.Name + " +calm")
	_, err := p.keyboard.WriteString("\ts")
	must(t, err)
	p.shows("Tab: clients  s: by calls")
	_, err = p.keyboard.WriteString("5")
	must(t, err)
	second.Kill(t)
	p.shows(second.Name + " +unreachable")
	p.resize(13, 10)
	p.shows(`troupectl top\x1b.*\[10H\x1b\[K\.\.\. \d+ more`)
	p.endsAfter("q")
	startTop(t, first.URL).endsAfter("\x03")
	p = startTop(t, first.URL)
	must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	p.endsAfter("")

	o := operator{t: t, at: first, flags: []string{"--dial-timeout=30s", "--command-timeout=30s"}}
	if out := o.run("top"); out.Code != 0 || strings.Count(out.Stdout, "ACTOR") != 1 ||
		strings.Contains(out.Stdout, "\x1b") {
		t.Errorf("want one plain frame: %+v", out)
	}
	var frame struct {
		Members []struct{ State string }
		Actors  []struct{ Member, Name string }
	}
	must(t, json.Unmarshal([]byte(o.run("top", "-w", "json", "--kind", "watch/hub").Stdout), &frame))
	contains(t, fmt.Sprint(frame), "[{up} {unreachable} {etcd}] [{"+first.Name+" watch/hub}]")
}
