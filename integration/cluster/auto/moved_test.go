//go:build slow

package auto

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestChangedAddresses(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := backingUp(t, 3, t.TempDir(), "--strict-reconfig-check=false")
	m := c.Members[2]
	put(t, m, "key")
	byName := strings.NewReplacer("127.0.0.1", "localhost").Replace
	restartAt := func(url string, args ...string) {
		m.Terminate(t)
		list := byName(strings.Replace(c.InitialCluster(), m.PeerURL, url, 1))
		m.SetArgs(append(args, "--initial-restore=latest", "--listen-peer-urls="+url,
			"--initial-advertise-peer-urls="+byName(url), "--initial-cluster="+list)...)
		m.Launch(t)
	}
	restartAt(m.PeerURL)
	awaitVoters(t, "key", c.Members...)

	moved := fmt.Sprint("http://127.0.0.1:", harness.FreePorts(t, 1))
	restartAt(moved)
	page := awaitPage(t, m, "/readyz", "holds the data of member", "--initial-cluster-state=existing")
	restartAt(moved, "--initial-cluster-state=existing", "--learner-role=auto")
	follow(t, c.Members[0], page)
	awaitVoters(t, "key", c.Members...)
	restartAt(moved)
	awaitVoters(t, "key", c.Members...)

	for _, other := range c.Members[:2] {
		other.Kill(t)
	}
	restartAt(m.PeerURL)
	page = awaitPage(t, m, "/readyz", "holds the data of member", "--force-new-cluster")
	restartAt(m.PeerURL, "--force-new-cluster")
	follow(t, m, page)
	restartAt(m.PeerURL)
	awaitVoters(t, "key", m)
}

func TestSwappedVolumes(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := backingUp(t, 3, t.TempDir())
	a, b := c.Members[0], c.Members[1]
	put(t, a, "key")
	a.Terminate(t)
	b.Terminate(t)
	a.SetArgs("--data-dir=" + b.Dir)
	b.SetArgs("--data-dir=" + a.Dir)
	for _, m := range c.Members[:2] {
		m.Launch(t)
		awaitPage(t, m, "/readyz", "on its own volume; an empty one will do")
		m.Terminate(t)
		m.SetArgs()
	}
	must(t, os.RemoveAll(b.Dir))
	a.Launch(t)
	b.Launch(t)
	awaitVoters(t, "key", c.Members...)
}
