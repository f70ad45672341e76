//go:build compat

package continuousbackup

import (
	"fmt"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestLearner_BacksUpAnEtcdCluster(t *testing.T) {
	t.Parallel()
	b := newBackup(t, t.TempDir())
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Etcd), Args: quick})
	l := newLoad(t, c, *seed)
	l.round(nil, func() { c.EnableAuth(t) })
	l.round(nil, l.changeLasting)

	learner := c.NewMember(t, harness.Troupe)
	learner.Args = b.flags()
	c.Announce(t, learner, true)
	learner.Start(t)
	awaitBackedUp(t, c, l.states[1].revision)
	l.round(nil, l.writeAsUser)
	l.round(nil, l.awaitExpiry)
	for range 10 {
		l.round(nil, nil)
	}
	awaitBackedUp(t, c, put(t, c.Members[0], "end"))
	destroy(t, c)

	b.unbrokenChains(t, 1)
	b.run(t, "verify")
	want := l.states[len(l.states)-1]
	restoreForEtcd(t, b, want, false, "--to-revision", fmt.Sprint(want.revision))
}
