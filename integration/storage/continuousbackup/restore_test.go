//go:build compat

package continuousbackup

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// The scenario's rounds, and those in which something special happens.
const (
	rounds = 48

	leaderKilled  = 6
	firstTime     = 12
	authEnabled   = 16
	userWrites    = 18
	writerKilled  = 24
	secondTime    = 30
	authDisabled  = 36
	leaderKilled2 = 40
	// downRounds is how long a killed member stays down.
	downRounds = 3
)

func TestRestore_FromDirectory(t *testing.T) {
	t.Parallel()
	restoreAtRandom(t, newBackup(t, t.TempDir()), *seed)
}

// restorePoint is a time at which the original cluster was in a known state.
type restorePoint struct {
	at    time.Time
	state state
}

// restoreAtRandom archives a cluster through load and kills, and compares etcd on restored data with the original.
func restoreAtRandom(t *testing.T, b backup, seed uint64) {
	t.Logf("the load's seed is %d", seed)
	c := clustertest.Start(t, clustertest.Options{Args: b.flags("--backup-base-interval=2s"), Env: b.env})
	awaitMetric(t, c, "troupe_archive_restorable", 1)
	l := newLoad(t, c, seed)
	points := playScenario(l)
	awaitBackedUp(t, c, put(t, l.member(), "end"))
	destroy(t, c)
	b.unbrokenChains(t, 1)
	t.Log(b.run(t, "verify"))

	for i, round := range l.random.Perm(rounds)[:min(*restores, rounds)] {
		want, viaFile := l.states[round], i%2 == 1
		t.Run(fmt.Sprintf("round %d, revision %d, file %t", round, want.revision, viaFile), func(t *testing.T) {
			restoreForEtcd(t, b, want, viaFile, "--users=moment", "--to-revision", fmt.Sprint(want.revision))
		})
	}
	for i, m := range points {
		t.Run(fmt.Sprintf("time of revision %d", m.state.revision), func(t *testing.T) {
			restoreForEtcd(t, b, m.state, i%2 == 1, "--users=moment", "--to-time", m.at.Format(time.RFC3339Nano))
		})
	}
}

func playScenario(l *load) (points []restorePoint) {
	t, c := l.t, l.cluster
	var victim *clustertest.Member
	for round := range rounds {
		switch round {
		case leaderKilled, leaderKilled2:
			victim = c.Leader(t)
			l.round(func() { victim.Kill(t); c.Leader(t) }, nil)
		case writerKilled:
			victim = awaitMetric(t, c, "troupe_archive_writer", 1)
			l.round(func() { victim.Kill(t); c.Leader(t) }, nil)
			awaitBackedUp(t, c, l.states[round].revision) // a standby takes over
		case leaderKilled + downRounds, writerKilled + downRounds, leaderKilled2 + downRounds:
			l.round(func() { victim.Start(t) }, nil)
		case authEnabled:
			l.round(nil, func() { c.EnableAuth(t) })
		case userWrites:
			l.round(nil, l.writeAsUser)
		case authDisabled:
			l.round(nil, l.disableAuth)
		case firstTime, secondTime:
			l.round(nil, func() { l.awaitExpiry(); put(t, l.member(), "timed") })
			points = append(points, quietRestorePoint(l))
		default:
			l.round(nil, nil)
		}
	}
	return points
}

// quietRestorePoint returns a time after the entry of the current revision was archived, and before the next is
// committed. No lease may be about to expire, and the last change must have raised the revision.
func quietRestorePoint(l *load) (m restorePoint) {
	// resolution exceeds that of the archive's times.
	const resolution = 30 * time.Millisecond
	clustertest.Retry(l.t, "find a quiet moment", func(context.Context) error {
		m.state = observe(l.t, l.member())
		awaitBackedUp(l.t, l.cluster, m.state.revision)
		m.at = time.Now()
		time.Sleep(resolution)
		if now := observe(l.t, l.member()).revision; now != m.state.revision {
			return fmt.Errorf("a late write made revision %d", now)
		}
		return nil
	})
	return m
}

// restoreForEtcd restores a data directory, or a snapshot file for etcdutl, and starts etcd on the result.
func restoreForEtcd(t *testing.T, b backup, want state, viaFile bool, target ...string) {
	c, m := newSingle(t, harness.Etcd)
	if viaFile {
		file := filepath.Join(t.TempDir(), "snapshot.db")
		b.run(t, "restore", append(target, "--snapshot-file", file)...)
		args := append([]string{"snapshot", "restore", file}, into(c, m)...)
		if out := harness.Run(t, harness.Command{Program: harness.Peer(t, "etcdutl"), Args: args}); out.Code != 0 {
			t.Fatalf("etcdutl: %+v", out)
		}
	} else {
		b.run(t, "restore", slices.Concat(target, into(c, m), []string{"--bump-revision=0"})...)
	}
	c.Start(t)
	requireState(t, m, want)
}
