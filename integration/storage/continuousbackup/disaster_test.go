//go:build slow

package continuousbackup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// The restored cluster has the old one's cluster ID and archives to the same URL, yet must leave its chain alone.
func TestDisaster_RestoredClusterBeginsItsOwnSeries(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	b := newBackup(t, t.TempDir())
	c := clustertest.Start(t, clustertest.Options{Args: b.flags()})
	awaitMetric(t, c, "troupe_archive_restorable", 1)
	for i := range 30 {
		put(t, c.Members[i%3], fmt.Sprint("key/", i%20))
	}
	before := observe(t, c.Members[0])
	awaitBackedUp(t, c, before.revision)
	destroy(t, c)
	old := b.unbrokenChains(t, 1)[0]

	// Several members must be restored to a fixed entry, so that they start with the same data.
	end := old.Spans[0].To.Index
	for _, m := range c.Members {
		b.run(t, "restore", append(into(c, m), "--chain", old.Chain, "--to-index", fmt.Sprint(end), "--bump-revision=0")...)
	}
	c.Start(t)
	requireState(t, c.Members[1], before)
	after := put(t, c.Members[2], "after")
	c.AwaitSuccession(t)
	awaitBackedUp(t, c, after)
	destroy(t, c)

	chains := b.unbrokenChains(t, 2)
	if chains[0].Spans[0].To.Index != end || chains[1].Series == old.Series {
		t.Errorf("the old chain was %+v, and now there are %+v", old, chains)
	}
	for _, chain := range chains {
		b.run(t, "verify", "--chain", chain.Chain)
	}
	b.requireLatest(t, after)
}

// The archive's owner is known by its members' flags, so the new IDs of a restore need no transfer.
func TestDisaster_ARestoreWithNewIDsInheritsTheBackup(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	b := newBackup(t, t.TempDir())
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe), Args: b.flags()})
	m := c.Members[0]
	awaitMetric(t, c, "troupe_archive_restorable", 1)
	before := put(t, m, "before")
	awaitBackedUp(t, c, before)
	destroy(t, c)

	b.run(t, "restore", into(c, m)...)
	c.Start(t)
	after := put(t, m, "after")
	if after <= before+1_000_000_000 {
		t.Errorf("revision %d follows %d", after, before)
	}
	c.AwaitSuccession(t)
	awaitBackedUp(t, c, after)
	destroy(t, c)
	b.requireLatest(t, after)
}

// A copy on the same addresses cannot run beside its original here, so the two take turns.
func TestDisaster_ATrialWithTheSameIDsLeavesALiveBackupAlone(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	b := newBackup(t, t.TempDir())
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe), Args: b.flags()})
	m := c.Members[0]
	awaitMetric(t, c, "troupe_archive_restorable", 1)
	awaitBackedUp(t, c, put(t, m, "before"))
	exchange := func(keepAs, next string) {
		m.Kill(t)
		must(t, os.Rename(m.Dir, m.Dir+keepAs))
		if next == "" {
			b.run(t, "restore", append(into(c, m), "--bump-revision=1000000000", "--mark-compacted")...)
		} else {
			must(t, os.Rename(m.Dir+next, m.Dir))
		}
		m.Start(t)
	}
	trialSays := func(text string) {
		put(t, m, "trial")
		clustertest.Retry(t, text, func(context.Context) error {
			if !m.Log().Contains(text) {
				return errors.New("the log lacks it")
			}
			return nil
		})
	}
	exchange(".production", "")
	trialSays("which may still run")
	exchange(".trial", ".production")
	latest := put(t, m, "later")
	awaitBackedUp(t, c, latest)
	exchange(".production", ".trial")
	trialSays("has written there since this one started")
	b.unbrokenChains(t, 1)
	b.requireLatest(t, latest)
}
