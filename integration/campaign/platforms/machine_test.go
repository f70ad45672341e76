//go:build kubernetes

package platforms

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"troupe/integration/harness"
)

// withoutHostPowers drops the capabilities that no namespace confines.
var withoutHostPowers = []string{"setpriv",
	"--bounding-set=-sys_module,-sys_time,-sys_rawio,-mac_admin,-mac_override,-audit_control,-audit_read,-wake_alarm"}

const plugIn = `ip netns add $0
ip link add $0 up master lan type veth peer name eth0 netns $0
ip -n $0 address add $1/24 dev eth0
ip -n $0 link set eth0 up
ip -n $0 route add default via ` + bridgeAddress + `
ip route add $2 via $1`

var machineCount atomic.Int32

// machine is a Debian system with a live systemd.
type machine struct {
	name, ip, podSubnet, disk string

	// These are set while it runs. holder is the parent of its systemd.
	groups  cgroups
	holder  *exec.Cmd
	systemd int
}

// newMachines boots machines, which last until the end of the test.
func newMachines(t *testing.T, count int) (machines []*machine) {
	if !isolated() {
		t.Skip("needs machines, and -platforms.kubeconfig starts none")
	}
	for range count {
		i := machineCount.Add(1)
		m := &machine{name: fmt.Sprint("m", i), ip: fmt.Sprint("192.0.2.", i), podSubnet: fmt.Sprintf("10.244.%d.0/24", i),
			disk: t.TempDir()}
		run(t, exec.Command("sh", "-ec", plugIn, m.name, m.ip, m.podSubnet))
		t.Cleanup(func() { m.powerOff(t) })
		m.boot(t)
		machines = append(machines, m)
	}
	t.Cleanup(func() {
		if t.Failed() {
			for _, m := range machines {
				m.report(t)
			}
			time.Sleep(*pauseTime)
		}
	})
	return machines
}

// boot returns when the machine has reached multi-user.target.
func (m *machine) boot(t *testing.T) {
	var err error
	m.groups, err = makeCgroups(m.name)
	must(t, err)
	holder := command(context.Background(), slices.Concat(m.groups.enter(), withoutHostPowers, []string{
		"nsenter", "--net=/run/netns/" + m.name, "unshare", "--cgroup", "--mount", "--uts", "--ipc", "--pid", "--fork",
		"--kill-child", script("boot"), m.name, rootLayers(), sharedDir(), m.disk}, m.groups)...)
	console, err := os.Create(m.disk + "/console")
	must(t, err)
	holder.Stderr = console
	must(t, holder.Start())
	m.holder = holder
	must(t, console.Close())
	eventually(t, m.name+" starts systemd", func() error {
		// Until then, a command would still see the host's files.
		child, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", holder.Process.Pid))
		pid, _ := strconv.Atoi(strings.TrimSpace(string(child)))
		name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
		if string(name) != "systemd\n" {
			text, _ := os.ReadFile(console.Name())
			return fmt.Errorf("its console shows %q", text)
		}
		m.systemd = pid
		return nil
	})
	m.await(t, "systemctl is-active multi-user.target")
	t.Log(m.name, "has booted")
}

// powerOff ends all of the machine's processes at once. Its disk stays.
func (m *machine) powerOff(t *testing.T) {
	if m.holder == nil {
		return
	}
	if m.systemd != 0 {
		_ = syscall.Kill(m.systemd, syscall.SIGKILL) // it may have exited
	} else {
		_ = m.holder.Process.Kill()
	}
	_ = m.holder.Wait() // it reports the signal
	m.holder = nil
	m.systemd = 0
	must(t, m.groups.remove())
}

func (m *machine) report(t *testing.T) {
	if m.systemd == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	logs, _ := output(m.command(ctx, "sh", "-c",
		"{ journalctl -n 15; tail -n 8 /var/log/pods/kube-system_etcd-*/*/*.log; } | cut -c 1-400"))
	t.Logf("the last lines on %s:\n%s", m.name, logs)
	if *pauseTime > 0 {
		t.Logf("to enter it: nsenter --all --target $(pgrep --parent $(pgrep -f '^unshare .* %s '))", m.disk)
	}
}

// command prepares a program to run on the machine, as root.
func (m *machine) command(ctx context.Context, args ...string) *exec.Cmd {
	return command(ctx, slices.Concat(m.groups.enter(), withoutHostPowers, []string{
		"nsenter", "--target", strconv.Itoa(m.systemd), "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup",
		"env", "-i", "-C", "/root", "HOME=/root", "KUBECONFIG=/etc/kubernetes/super-admin.conf",
		"PATH=/usr/sbin:/usr/bin:/opt/kubernetes/bin:/shared/bin", "ETCDCTL_DIAL_TIMEOUT=20s",
		"ETCDCTL_COMMAND_TIMEOUT=1m"}, args)...)
}

// shell runs a script that must succeed, and returns its standard output.
func (m *machine) shell(t *testing.T, script string) string {
	t.Helper()
	return run(t, m.command(harness.Context(t, 2*limit), "bash", "-euc", script))
}

// await repeats a script until it succeeds.
func (m *machine) await(t *testing.T, script string) {
	t.Helper()
	eventually(t, "on "+m.name, func() error {
		_, err := output(m.command(harness.Context(t, limit), "bash", "-euc", script))
		return err
	})
}

func (m *machine) read(t *testing.T, path string) []byte {
	t.Helper()
	root, err := os.OpenRoot(fmt.Sprintf("/proc/%d/root", m.systemd))
	must(t, err)
	defer func() { must(t, root.Close()) }()
	data, err := root.ReadFile("." + path)
	must(t, err)
	return data
}

func (m *machine) write(t *testing.T, path string, data []byte) {
	t.Helper()
	cmd := m.command(t.Context(), "sh", "-ec", `mkdir -p "${0%/*}"; cat >"$0"`, path)
	cmd.Stdin = bytes.NewReader(data)
	run(t, cmd)
}
