package firstrestore_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/archivetest"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
)

func check(t *testing.T, c *config.Config, cluster proto.ClusterID) error {
	b := backupOf(t, c)
	names, err := archive.Archive{Store: b.Store}.ChainNames(t.Context())
	must(t, err)
	return b.Check(t.Context(), cluster, names)
}

// addRestored archives another cluster, which begins an hour after the end of old. It returns the ID of old.
func addRestored(t *testing.T, c *config.Config, old *archivetest.History, bump proto.Revision) proto.ClusterID {
	at := archive.Moment{Index: 1, Revision: 1 + bump, Time: old.Now.Add(time.Hour)}
	header := archive.Header{Name: archive.SegmentName("b-0001", 1), Series: "restored",
		Segment: &archive.Segment{Number: 1, After: 1, Last: 1, End: at,
			Origin: &archive.Origin{Kind: archive.Restored, At: at}}}
	object, err := archive.NewBuilder(nil).Seal(header)
	must(t, err)
	must(t, backupOf(t, c).Store.Create(t.Context(), header.Name, object.Data))
	id, err := strconv.ParseUint(strings.Split(old.Chain, "-")[0], 16, 64)
	must(t, err)
	return proto.ClusterID(id)
}

func TestCheck_AVerdictStandsUntilTheOldClusterProvesToBeAlive(t *testing.T) {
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
	old.Apply(archivetest.Put("k", "third", 0))
	old.Segment()
	must(t, check(t, c, id))
	must(t, backupOf(t, c).LastVerdict())
}

func TestCheck_AnEarlierClusterWhoseClockWasAheadSupersedesNothing(t *testing.T) {
	c := member(t)
	must(t, check(t, c, addRestored(t, c, fill(t, c), 0)))
}

func TestCheck_ARestoreThatNeverServedIsOutdatedByLaterWrites(t *testing.T) {
	c := member(t)
	old := fill(t, c)
	restore(t, c)
	must(t, check(t, c, restoredCluster))
	old.Apply(archivetest.Put("k", "third", 0))
	old.Segment()
	wantError(t, check(t, c, restoredCluster), "were not there when this one was founded")
}
