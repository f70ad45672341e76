//go:build compat

package setup

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"troupe/integration/harness"
	"troupe/integration/internal/firstday"
)

// isolation ends all processes, mounts and interfaces with the test, and leaves them no route out.
var isolation = []string{"--pdeathsig=KILL", "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child",
	"--mount-proc"}

// network prepares what the hosts share, and runs the test again. The stand-in for systemctl starts the packaged
// unit's command as its user.
const network = `mount -t tmpfs tmpfs /run
ip link set lo up
ip link add lan address 02:00:00:00:00:01 up type bridge
ip address add 192.0.2.254/24 dev lan
mkdir /run/bin
install "$TROUPE" /run/bin/troupe
install "$TROUPECTL" /run/bin/troupectl
install "$ETCDCTL" /run/bin/etcdctl
ln -s "$(command -v env)" /run/bin/sudo
cat >/run/bin/systemctl <<'END'
#!/bin/sh -e
test "$*" = 'enable --now --no-block troupe'
setpriv --reuid troupe --regid troupe --clear-groups troupe --config-file /etc/troupe/troupe.yaml >log 2>&1 &
END
chmod 755 /run/bin /run/bin/systemctl
exec "$0" "$@"`

// host gives the host with number $0 its own /etc, /var/lib and /var/log, with the user that the package creates.
const host = `umask 022
mkdir -p /run/$0/home /run/$0/etc /run/$0/work
echo 127.0.0.1 localhost >/run/$0/etc/hosts
echo nameserver 127.0.0.1 >/run/$0/etc/resolv.conf
printf '%s\n' root:x:0:0::/: troupe:x:990:990::/: >/run/$0/etc/passwd
printf '%s\n' root:x:0: troupe:x:990: >/run/$0/etc/group
mount -t overlay -o lowerdir=/etc,upperdir=/run/$0/etc,workdir=/run/$0/work overlay /etc
mount -t tmpfs tmpfs /var/lib
mount -t tmpfs tmpfs /var/log
install -d -o troupe -g troupe -m 700 /var/lib/troupe /var/log/troupe
ip link add eth0 type veth peer name host$0 netns 1
nsenter --target 1 --net ip link set host$0 up master lan
ip address add 192.0.2.$0/24 dev eth0
ip link set eth0 up
ip link set lo up
echo ready
exec sleep infinity >&- 2>&-`

func TestFirstDay(t *testing.T) {
	if os.Getpid() == 1 && os.Getenv("TROUPECTL") != "" {
		firstday.Run(t, newHost(t, 9), [4]firstday.Machine{newHost(t, 1), newHost(t, 2), newHost(t, 3), newHost(t, 4)})
		return
	}
	harness.TroupeOnly(t, "etcd lacks keys of the configuration")
	trial := slices.Concat(isolation, strings.Fields("ip link add type bridge"))
	if out, err := exec.Command("setpriv", trial...).CombinedOutput(); err != nil {
		t.Skipf("needs root, namespaces and ip: %v: %s", err, out)
	}
	troupe, err := harness.BinaryPath(harness.Troupe)
	if err != nil {
		t.Fatal(err)
	}
	again := []string{"sh", "-ec", network, os.Args[0], "-test.run=^TestFirstDay$", "-test.v"}
	cmd := exec.CommandContext(t.Context(), "setpriv", slices.Concat(isolation, again)...)
	cmd.Env = []string{"PATH=/run/bin:" + os.Getenv("PATH"), "TROUPE=" + troupe, "TROUPECTL=" + harness.TroupeCtlPath(t),
		"ETCDCTL=" + harness.Peer(t, "etcdctl"), "ETCDCTL_DIAL_TIMEOUT=30s", "ETCDCTL_COMMAND_TIMEOUT=1m"}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}

func newHost(t *testing.T, number int) firstday.Machine {
	holder := exec.Command("unshare", "--net", "--mount", "sh", "-ec", host, fmt.Sprint(number))
	pipe, err := holder.StdoutPipe()
	if err == nil {
		holder.Stderr = holder.Stdout
		err = holder.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	if out, err := io.ReadAll(pipe); string(out) != "ready\n" {
		t.Fatalf("host %d: %s %v", number, out, err)
	}
	home := fmt.Sprintf("/run/%d/home", number)
	t.Cleanup(func() {
		if log, err := os.ReadFile(home + "/log"); err == nil && t.Failed() {
			t.Logf("the end of the log on host %d:\n%s", number, log[max(0, len(log)-3000):])
		}
	})
	enter := []string{"--target", fmt.Sprint(holder.Process.Pid), "--net", "--mount", "env", "-C", home}
	return firstday.Machine{
		IP: fmt.Sprint("192.0.2.", number),
		Command: func(ctx context.Context, args ...string) *exec.Cmd {
			return exec.CommandContext(ctx, "nsenter", slices.Concat(enter, args)...)
		},
	}
}
