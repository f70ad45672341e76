package backuprules_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
)

func check(t *testing.T, c *config.Config, cluster proto.ClusterID) error {
	b := backupOf(t, c)
	names, err := continuous.Backup{Store: b.Store}.ChainNames(t.Context())
	must(t, err)
	return b.Check(t.Context(), cluster, names)
}

// addHead archives the first moment of a restored cluster.
func addHead(t *testing.T, c *config.Config, chain string, at continuous.RestorePoint) {
	header := continuous.Header{Name: continuous.SegmentName(chain, 1), Series: chain,
		Segment: &continuous.Segment{Number: 1, After: 1, Last: 1, End: at,
			Origin: &continuous.Origin{Kind: continuous.Restored, At: at}}}
	object, err := continuous.NewBuilder(nil).Seal(header)
	must(t, err)
	must(t, backupOf(t, c).Store.Create(t.Context(), header.Name, object.Data))
}

// addRestored archives another cluster, which begins an hour after the end of old. It returns the ID of old.
func addRestored(t *testing.T, c *config.Config, old *backuptest.History, bump proto.Revision) proto.ClusterID {
	addHead(t, c, "b-0001", continuous.RestorePoint{Index: 1, Revision: 1 + bump, Time: old.Now.Add(time.Hour)})
	id, err := strconv.ParseUint(strings.Split(old.Chain, "-")[0], 16, 64)
	must(t, err)
	return proto.ClusterID(id)
}

func TestCheck_AResultStandsUntilTheOldClusterProvesToBeAlive(t *testing.T) {
	c := member(t)
	old := fill(t, c)
	id := addRestored(t, c, old, replay.BumpStep)
	must(t, check(t, c, restoredCluster))
	wantError(t, check(t, c, id), "a restore has replaced it")
	wantError(t, backupOf(t, c).Check(t.Context(), id, nil), "a restore has replaced it")
	wantError(t, backupOf(t, c).Check(t.Context(), id, []string{"b-0001"}), "a restore has replaced it")
	elsewhere := *c
	elsewhere.Archive.URL = t.TempDir()
	must(t, check(t, &elsewhere, id))

	old.Now = old.Now.Add(2 * time.Hour)
	old.Apply(backuptest.Put("k", "third", 0))
	old.Segment()
	must(t, check(t, c, id))
	must(t, backupOf(t, c).LastResult(id))
}

func TestCheck_AnEarlierClusterWhoseClockWasAheadSupersedesNothing(t *testing.T) {
	c := member(t)
	now := time.Now()
	addHead(t, c, "a-0001", continuous.RestorePoint{Index: 1, Revision: replay.BumpStep, Time: now.Add(time.Hour)})
	addHead(t, c, "b-0001", continuous.RestorePoint{Index: 1, Revision: 2 * replay.BumpStep, Time: now})
	must(t, check(t, c, restoredCluster))
}

func TestCheck_ARestoreWithoutABumpSupersedesToo(t *testing.T) {
	c := member(t)
	wantError(t, check(t, c, addRestored(t, c, fill(t, c), 0)), "a restore has replaced it")
}

func TestCheck_ARestoreThatNeverServedIsOutdatedByLaterWrites(t *testing.T) {
	c := member(t)
	old := fill(t, c)
	must(t, claim(t, c, original))
	restore(t, c)
	must(t, check(t, c, restoredCluster))
	old.Apply(backuptest.Put("k", "third", 0))
	old.Segment()
	wantError(t, check(t, c, restoredCluster), "were not there when this one was founded")
}
