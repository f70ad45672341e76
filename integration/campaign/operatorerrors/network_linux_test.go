//go:build long

package operatorerrors

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// routerAddress is where the clients call from. It lies outside hostRange, so no cut affects them.
const (
	routerAddress = "198.51.100.1"
	hostRange     = "192.0.2.0/24"
)

// namespace is a network namespace, known by the process that holds it.
type namespace int

func requireNamespaces(t *testing.T) {
	cmd := shell("command -v nsenter; ip link add type veth; ip rule add from " + hostRange + " blackhole")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Skipf("needs root, network namespaces, ip and nsenter: %v: %s", err, out)
	}
}

func shell(script string, prefix ...string) *exec.Cmd {
	words := slices.Concat(prefix, []string{"sh", "-ec", "PATH=$PATH:/usr/sbin:/sbin\n" + script})
	return exec.Command(words[0], words[1:]...)
}

// newNamespace makes a namespace that ends with the test, or with the test's process.
func newNamespace(t *testing.T) namespace {
	holder := exec.Command("cat")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	input, err := holder.StdinPipe()
	must(t, err)
	must(t, holder.Start())
	t.Cleanup(func() {
		_ = input.Close()
		_ = holder.Wait()
	})
	return namespace(holder.Process.Pid)
}

func (n namespace) path() string { return fmt.Sprintf("/proc/%d/ns/net", n) }

// prefix is the command that runs another in the namespace.
func (n namespace) prefix() []string { return []string{"nsenter", "--net=" + n.path()} }

func (n namespace) run(t *testing.T, lines ...string) {
	t.Helper()
	if out, err := shell(strings.Join(lines, "\n"), n.prefix()...).CombinedOutput(); err != nil {
		t.Fatalf("%q: %v: %s", lines, err, out)
	}
}

// dial connects from within the namespace. Only the calling thread enters it, and only while it makes the socket.
func (n namespace) dial(ctx context.Context, address string) (net.Conn, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer home.Close()
	there, err := os.Open(n.path())
	if err != nil {
		return nil, err
	}
	defer there.Close()
	if err := unix.Setns(int(there.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
		panic(err) // other goroutines would run on this thread
	}
	return conn, err
}

// router is the namespace of one round that connects its hosts. It has no link to the machine's own network.
type router struct{ namespace }

func newRouter(t *testing.T) router {
	r := router{newNamespace(t)}
	r.run(t, "ip link set lo up", "ip address add "+routerAddress+"/32 dev lo", "echo 1 >/proc/sys/net/ipv4/ip_forward")
	return r
}

// addHost makes a namespace with one address, and a link to the router.
func (r router) addHost(t *testing.T, name, address string) namespace {
	host := newNamespace(t)
	r.run(t,
		fmt.Sprintf("ip link add %s type veth peer name eth0 netns %d", name, host),
		fmt.Sprintf("ip address add %s/32 dev %s", routerAddress, name),
		fmt.Sprintf("ip link set %s up", name),
		fmt.Sprintf("ip route add %s/32 dev %s", address, name))
	host.run(t, "ip link set lo up", "ip address add "+address+"/32 dev eth0", "ip link set eth0 up",
		"ip route add default via "+routerAddress+" dev eth0 onlink")
	return host
}

// cut silently drops all packets between a host and the other hosts, until heal.
func (r router) cut(t *testing.T, address string)  { r.changeRules(t, "add", address) }
func (r router) heal(t *testing.T, address string) { r.changeRules(t, "delete", address) }

func (r router) changeRules(t *testing.T, verb, address string) {
	r.run(t,
		fmt.Sprintf("ip rule %s from %s to %s blackhole", verb, address, hostRange),
		fmt.Sprintf("ip rule %s from %s to %s blackhole", verb, hostRange, address))
}
