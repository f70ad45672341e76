//go:build long

package npmclient

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"troupe/integration/harness"
)

const waitTimeout = 90 * time.Second

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func need(t *testing.T, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs ", program)
		}
	}
}

func runIn(t *testing.T, dir string, words ...string) {
	t.Helper()
	cmd := exec.CommandContext(harness.Context(t, installTimeout), words[0], words[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

// library is a client with the command of its driver, to which an endpoint is added.
type library struct {
	name         string
	command, env []string
	// hidesCancellations says that its user never learns of a cancelled watch.
	hidesCancellations bool
}

func libraries(t *testing.T) []library {
	need(t, "npm", "apt-get")
	if err := exec.Command(python, "-c", "import etcd3, etcd3gw").Run(); err != nil {
		t.Skipf("needs python3-etcd3 and python3-etcd3gw: %v", err)
	}
	return []library{
		eetcd(t),
		{name: "node", command: []string{"node", "driver.js"}, env: []string{"NODE_PATH=" + modules(t, "node")}},
		{name: "python-etcd3", command: []string{python, "driver.py", "etcd3"}},
		{name: "etcd3gw", command: []string{python, "driver.py", "etcd3gw"}, hidesCancellations: true},
	}
}

// eetcd is packaged only as a plugin of RabbitMQ.
func eetcd(t *testing.T) library {
	root := cached(t, "eetcd", func(t *testing.T, dir string) {
		runIn(t, dir, "apt-get", "download", "rabbitmq-server", "erlang-base", "erlang-asn1", "erlang-crypto",
			"erlang-public-key", "erlang-ssl")
		runIn(t, dir, "sh", "-ec", `for file in *.deb; do dpkg-deb --extract "$file" .; done`)
	})
	plugins, err := filepath.Glob(root + "/usr/lib/rabbitmq/lib/*/plugins")
	must(t, err)
	erlang := root + "/usr/lib/erlang"
	runtimes, err := filepath.Glob(erlang + "/erts-*/bin")
	must(t, err)
	// Debian's script erl looks for Erlang in /usr/lib. So start what it starts, with the variables that it sets.
	return library{name: "eetcd", command: []string{erlang + "/bin/escript", "driver.escript"}, env: []string{
		"ESCRIPT_EMULATOR=" + runtimes[0] + "/erlexec", "ROOTDIR=" + erlang, "BINDIR=" + runtimes[0], "EMU=beam",
		"PROGNAME=erl", "ERL_LIBS=" + plugins[0], "ERL_CRASH_DUMP_SECONDS=0",
	}}
}

// driver is a small program on a library. It reads one command from each line, and prints "done" after it:
//
//	put KEY BYTES          writes a value of that size
//	list PREFIX 0          prints "key KEY BYTES" for each key
//	watch PREFIX REVISION  from then on prints "PUT KEY BYTES", "DELETE KEY 0" or "cancelled"
type driver struct {
	t      *testing.T
	input  io.Writer
	output *bufio.Scanner
	// unread are the lines that came before the last "done".
	unread []string
}

func (l library) start(t *testing.T, endpoint string) *driver {
	words := slices.Concat(l.command, []string{endpoint})
	cmd := exec.CommandContext(harness.Context(t, waitTimeout), words[0], words[1:]...)
	cmd.Env = slices.Concat(l.env, []string{"HOME=" + t.TempDir(), "PATH=" + os.Getenv("PATH")})
	cmd.Stderr = t.Output()
	input, err := cmd.StdinPipe()
	must(t, err)
	output, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return &driver{t: t, input: input, output: bufio.NewScanner(output)}
}

func (d *driver) do(command, key string, number int64) {
	d.t.Helper()
	_, err := fmt.Fprintln(d.input, command, key, number)
	must(d.t, err)
	for d.output.Scan() {
		if d.output.Text() == "done" {
			return
		}
		d.unread = append(d.unread, d.output.Text())
	}
	d.t.Fatalf("%s %s has failed; the driver has printed %q", command, key, d.unread)
}

// expect wants exactly these lines next.
func (d *driver) expect(want ...string) {
	d.t.Helper()
	for len(d.unread) < len(want) && d.output.Scan() {
		d.unread = append(d.unread, d.output.Text())
	}
	for i, line := range want {
		if i == len(d.unread) {
			d.t.Fatalf("the client has seen %d of %d", i, len(want))
		}
		if d.unread[i] != line {
			d.t.Fatalf("line %d is %q, want %q", i, d.unread[i], line)
		}
	}
	d.unread = d.unread[len(want):]
}
