//go:build slow

package upgrade

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// writeAuto stores a cluster that has healed a member, and then the cluster that was restored from its archive.
func writeAuto(t *testing.T, release string) {
	c := newAuto(t, t.TempDir(), releasedTroupectl())
	m := c.Members[0]
	store := func(kind string) {
		c.awaitLatest(t)
		must(t, os.WriteFile(filepath.Join(release, kind+".txt"), []byte(clusterContents(t, m)), 0o644))
		c.store(t, filepath.Join(release, kind+".zip"))
	}
	c.keygen(t)
	c.start(t, autoArgs()...)
	c.awaitLatest(t)
	writeKeys(t, m, 1)
	wipeAndHeal(t, c.Cluster, c.Members[2])
	writeKeys(t, m, 2)
	store(bootstrappedKind)

	c.loseAllAndRestore(t)
	writeKeys(t, m, 3)
	c.awaitLatest(t)
	stop(t, c.Cluster) // ends a run
	c.start(t, c.restoreArgs()...)
	writeKeys(t, m, 4)
	store(restoredKind)
}

// writeBootstrap stores the moment at which m1 has created its WAL, and the others have not heard of it.
func writeBootstrap(t *testing.T, release string) {
	root, image := t.TempDir(), t.TempDir()
	c := newCluster(t, root)
	setArgs(c, c.Members, autoArgs()...)
	for _, m := range c.Members {
		m.Launch(t)
	}
	has := func(m *clustertest.Member, name string) bool {
		_, err := os.Stat(filepath.Join(m.Dir, "member", name))
		return err == nil
	}
	for ctx := harness.Context(t, clustertest.Timeout); !has(c.Members[0], "wal"); time.Sleep(time.Millisecond) {
		must(t, ctx.Err())
	}
	for _, m := range c.Members {
		m.Kill(t)
		harness.CopyDir(t, m.Dir, filepath.Join(image, m.Name))
	}
	for _, m := range c.Members[1:] {
		if has(m, "wal") || !has(m, "founder-id") {
			t.Fatalf("%s was killed too late; record again", m)
		}
	}
	pack(t, image, filepath.Join(release, bootstrapKind+".zip"))
	c.Start(t)
	must(t, os.WriteFile(filepath.Join(release, bootstrapKind+".txt"), []byte(clusterContents(t, c.Members[0])), 0o644))
	stop(t, c)
}

// writePendingReplacement stores the voters m1 and m2 after they have removed the dead m4, and before they promote the
// standby m3.
func writePendingReplacement(t *testing.T, release string) {
	root := t.TempDir()
	c := newCluster(t, root)
	leader, standby, dead := c.Members[0], c.Members[2], c.NewMember(t, harness.Troupe)
	dead.Dir, dead.PeerURL = filepath.Join(root, dead.Name), "unix://m4:2380"
	c.Members[2] = dead
	// The promotion follows the removal by one heartbeat.
	restart(t, c, "--snapshot-count=5", "--heartbeat-interval=400", "--election-timeout=2000")
	c.Announce(t, standby, true)
	setArgs(c, c.Members[3:], "--learner-role=standby", "--learner-replace-after=5s")
	standby.Start(t)
	c.MoveLeader(t, leader)
	dead.Kill(t)
	if !leader.Log().Wait(harness.Context(t, clustertest.Timeout), "applied an automatic membership change") {
		t.Fatalf("%s has not removed %s", leader, dead)
	}
	leader.Kill(t)
	standby.Kill(t)
	leader.Start(t)
	writeKeys(t, leader, 1)
	c.Converge(t)
	must(t, os.WriteFile(filepath.Join(release, pendingReplacementKind+".txt"), []byte(contents(t, leader)), 0o644))
	stop(t, c)
	for _, m := range c.Others(standby, dead) {
		db, err := bbolt.Open(filepath.Join(m.Dir, "member/snap/db"), 0o600, &bbolt.Options{ReadOnly: true})
		must(t, err)
		must(t, db.View(func(tx *bbolt.Tx) error {
			if tx.Bucket([]byte("cluster")).Get([]byte("troupeVacancy")) == nil {
				return errors.New("the leader was killed too late; record again")
			}
			return nil
		}))
		must(t, db.Close())
	}
	must(t, os.RemoveAll(dead.Dir))
	pack(t, root, filepath.Join(release, pendingReplacementKind+".zip"))
}
