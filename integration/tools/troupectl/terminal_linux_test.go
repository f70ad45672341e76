//go:build slow

package troupectl

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"troupe/integration/harness"
)

// inTerminal starts the tool on a new pseudo-terminal. The screen goes to the process's out.
func (c tool) inTerminal(t *testing.T, args ...string) (p *process, keyboard *os.File) {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	t.Cleanup(func() { keyboard.Close() })
	must(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	must(t, err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	t.Cleanup(func() { tty.Close() })
	p = c.command(t, args...)
	p.Stdin, p.Stdout, p.Stderr, p.SysProcAttr.Setctty = tty, tty, tty, true
	must(t, p.Start())
	go func() { _, _ = io.Copy(&p.out, keyboard) }()
	return p, keyboard
}

func TestTerminal(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	const name, escaped = "é\x1b[2J\u009b\u202e", `é\x1b[2J\u009b\u202e`
	s := harness.New(t, harness.Options{})
	s.SetArgs("--bcrypt-cost=4", "--name="+name, "--initial-cluster="+name+"="+s.PeerURL)
	s.Start(t)
	c := troupectl(t, s.URL)
	c.ok(t, "put", name+"/", "x\n\t\r\xff")
	matches(t, c.ok(t, "member", "list"), regexp.QuoteMeta(name))
	pair := escaped + "/\r\nx\r\n\t" + `\r\xff`
	for line, want := range map[string]string{
		"get é --prefix": pair, "watch é --prefix --rev=1": pair, "member list": escaped, "status": escaped,
		"get --help": "lists the global flags",
		"keyspace":   `\x1b[2J`, "member list -wjson": `é\u001b[2J\u009b\u202e`,
	} {
		p, _ := c.inTerminal(t, strings.Fields(line)...)
		p.out.await(t, want)
		equal(t, strings.ContainsAny(p.out.String(), "\x1b\u009b\u202e"), false)
	}
	harness.Eventually(t, waitTimeout, "times without a flag", func() error {
		p, _ := c.inTerminal(t, "history", "é", "--prefix")
		p.out.await(t, escaped)
		return p.out.has("TIME (")
	})

	enableAuth(t, s)
	for typed, want := range map[string]string{"secret\r": "OK", "secret\n": "OK", "sec\x03": "Error: interrupted"} {
		p, keyboard := c.inTerminal(t, "put", "a", "1", "--user=root")
		p.out.await(t, "Password: ")
		fmt.Fprint(keyboard, typed)
		p.out.await(t, want+"\r\n")
		matches(t, p.out.String(), `^Password: \s+`+want)
		settings, err := unix.IoctlGetTermios(int(keyboard.Fd()), unix.TCGETS)
		must(t, err)
		equal(t, settings.Lflag&unix.ECHO, unix.ECHO)
	}
}
