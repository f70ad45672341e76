//go:build long

package npmclient

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// python is the interpreter that sees Debian's packages.
const python = "/usr/bin/python3"

// fault is something that costs no client of etcd a stream or a lease.
type fault struct {
	// timeouts is how many calls of an application may fail, because they outlast the request timeout or are lost
	// with the leader.
	timeouts int
	strike   func(t *testing.T, c *clustertest.Cluster, follower *clustertest.Member)
}

var faults = map[string]fault{
	"lost quorum": {2, func(_ *testing.T, c *clustertest.Cluster, _ *clustertest.Member) {
		for _, m := range c.Members {
			c.Isolate(m)
		}
		time.Sleep(4 * time.Second)
		c.Heal()
	}},
	"leader change": {2, func(t *testing.T, c *clustertest.Cluster, follower *clustertest.Member) {
		third := c.Others(c.Leader(t), follower)[0]
		c.MoveLeader(t, third)
		third.Kill(t)
	}},
	"lagging member": {2, func(_ *testing.T, _ *clustertest.Cluster, follower *clustertest.Member) {
		follower.SetSyncDelay(time.Minute)
		time.Sleep(11 * time.Second)
		follower.SetSyncDelay(0)
	}},
}

// An application knows one member. It holds a lease of 15 s and a watch, and reads and writes five times a second. It
// prints "ready", and then a line for each failure. When its input ends it checks the watch and the lease.
func TestOtherLanguages_KeepTheirStreamsThroughFaults(t *testing.T) {
	_, errNode := exec.LookPath("npm")
	errPython := exec.Command(python, "-c", "import etcd3, etcd3gw").Run()
	if err := errors.Join(errNode, errPython); err != nil {
		t.Skipf("needs npm, python3-etcd3 and python3-etcd3gw: %v", err)
	}
	installed := modules(t, "node")
	for name, f := range faults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := clustertest.Start(t, clustertest.Options{Partitions: true, SlowDisks: true})
			leader := c.Leader(t)
			follower := c.Others(leader)[0]
			applications := map[string]func() string{}
			for role, m := range map[string]*clustertest.Member{"leader": leader, "follower": follower} {
				applications["npm at the "+role] = startApplication(t, installed, "node", "faults.js", m.Endpoint())
				for _, library := range []string{"etcd3", "etcd3gw"} {
					applications[library+" at the "+role] = startApplication(t, "", python, "faults.py", library, m.Endpoint())
				}
			}
			f.strike(t, c, follower)
			time.Sleep(20 * time.Second) // a lease that is not renewed any more expires
			for name, finish := range applications {
				failures := finish()
				calls := strings.Count(failures, "call failed")
				t.Logf("%s: %d failed calls", name, calls)
				if calls > f.timeouts || strings.Count(failures, "\n") > calls {
					t.Errorf("%s:\n%s", name, failures)
				}
			}
		})
	}
}

// startApplication waits until it is ready. finish ends it, and returns what it has printed since.
func startApplication(t *testing.T, modules, program string, args ...string) (finish func() string) {
	cmd := exec.CommandContext(harness.Context(t, 5*time.Minute), program, args...)
	cmd.Env = []string{"NODE_PATH=" + modules}
	cmd.Stderr = os.Stderr
	input, errInput := cmd.StdinPipe()
	output, errOutput := cmd.StdoutPipe()
	if err := errors.Join(errInput, errOutput, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(output)
	first, err := lines.ReadString('\n')
	if first != "ready\n" {
		t.Fatalf("%s: %q, %v", cmd, first, err)
	}
	return func() string {
		errClose := input.Close()
		rest, errRead := io.ReadAll(lines)
		if err := errors.Join(errClose, errRead, cmd.Wait()); err != nil {
			t.Errorf("%s: %v", cmd, err)
		}
		return string(rest)
	}
}
