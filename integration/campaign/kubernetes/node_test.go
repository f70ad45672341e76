//go:build kubernetes

package kubernetes

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

// limit bounds each wait for a condition.
const limit = 3 * time.Minute

// node is a control plane machine: a network namespace on the bridge, and a mount namespace with directories under
// root as /etc and /var/lib.
type node struct {
	name, ip, root string
	pid            string // of the process that holds the namespaces
	etcd           *pod
	program        string // what runs as etcd; empty means troupe
}

func newNodes(t *testing.T, count int) (nodes []*node) {
	run(t, exec.Command("sh", "-ec", `ip link set lo up; ip link add br0 type bridge
		ip addr add 192.0.2.254/24 dev br0; ip link set br0 up`))
	t.Cleanup(func() { run(t, exec.Command("ip", "link", "delete", "br0")) })
	for i := 1; i <= count; i++ {
		n := &node{name: fmt.Sprint("node", i), ip: fmt.Sprint("192.0.2.", i), root: t.TempDir()}
		n.write(t, "/etc/hosts", []byte("127.0.0.1 localhost\n"))
		must(t, os.MkdirAll(n.root+"/var/lib", 0o700))
		holder := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", "sh", "-ec",
			`mount -n --bind "$0/var/lib" /var/lib; mount -n --bind "$0/etc" /etc; echo mounted; exec sleep 1d`, n.root)
		holder.Stderr = os.Stderr
		mounted, err := holder.StdoutPipe()
		must(t, err)
		must(t, holder.Start())
		t.Cleanup(func() { _ = holder.Wait() })
		_, err = bufio.NewReader(mounted).ReadString('\n')
		must(t, err)
		n.pid = strconv.Itoa(holder.Process.Pid)
		run(t, exec.Command("sh", "-ec", `ip link add $0 type veth peer name eth0 netns $1; ip link set $0 master br0 up`,
			"veth"+n.pid, n.pid))
		run(t, n.command(t.Context(), "sh", "-ec", `ip link set lo up; ip addr add $0/24 dev eth0; ip link set eth0 up
			ip route add default via 192.0.2.254`, n.ip))
		nodes = append(nodes, n)
	}
	return nodes
}

// command prepares a program to run on the node.
func (n *node) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", append([]string{"--target", n.pid, "--net", "--mount"}, args...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + n.root, "KUBECONFIG=/etc/kubernetes/super-admin.conf"}
	return cmd
}

func (n *node) read(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(n.root + path)
	must(t, err)
	return data
}

func (n *node) write(t *testing.T, path string, data []byte) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(n.root+path), 0o700))
	must(t, os.WriteFile(n.root+path, data, 0o600))
}

// output returns a command's standard output, even if it fails.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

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
			time.Sleep(250 * time.Millisecond)
		}
		return err
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
