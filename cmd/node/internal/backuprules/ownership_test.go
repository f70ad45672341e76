package backuprules_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"troupe/cmd/internal/backup/backupactor"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
	"troupe/cmd/internal/findings"
	"troupe/cmd/internal/walmatch"
	"troupe/cmd/node/internal/backuprules"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
)

// original is the cluster of fill.
const original = 0xc1

func continuousBackupOf(t *testing.T, c *config.Config) continuous.Backup {
	return continuous.Backup{Store: backupOf(t, c).Store}
}

func ownership(t *testing.T, c *config.Config, cluster proto.ClusterID) backuprules.Ownership {
	return backuprules.Ownership{Backup: backupOf(t, c), Cluster: cluster, Silence: continuous.Silence}
}

// claim happens years after the archive's last segment.
func claim(t *testing.T, c *config.Config, cluster proto.ClusterID) error {
	return claimAt(t, c, cluster, time.Now())
}

// claimAt is the claim of a member whose WAL holds the chains with these names.
func claimAt(t *testing.T, c *config.Config, cluster proto.ClusterID, now time.Time, own ...string) error {
	names, err := continuousBackupOf(t, c).ChainNames(t.Context())
	must(t, err)
	holds := func(_ context.Context, h *continuous.Header) (bool, error) {
		return slices.Contains(own, h.Chain()), nil
	}
	return ownership(t, c, cluster).Claim(t.Context(), names, backupactor.Claimant{Now: now, Holds: holds})
}

// owned returns a member that owns its archive, and another with the same flags and no data.
func owned(t *testing.T) (c, twin *config.Config, h *backuptest.History) {
	c, twin = member(t), member(t)
	twin.Archive = c.Archive
	h = fill(t, c)
	must(t, claim(t, c, original))
	return c, twin, h
}

func extend(h *backuptest.History) {
	h.Apply(backuptest.Put("k", "later", 0))
	h.Segment()
}

// wantLatest takes "" for an ambiguous archive.
func wantLatest(t *testing.T, c *config.Config, cluster string) {
	t.Helper()
	chains, err := continuousBackupOf(t, c).ChainEnds(t.Context())
	must(t, err)
	got := ""
	if h, _ := replay.Latest(chains); h != nil {
		got = h[0].Cluster()
	}
	if got != cluster {
		t.Fatalf("the latest moment is that of cluster %q, want %q", got, cluster)
	}
}

func TestOwnership_ACopyThatDiffersInOneFlagOnlyReads(t *testing.T) {
	for flag, change := range map[string]func(*config.Config){
		"name":    func(c *config.Config) { c.Name = "drill" },
		"token":   func(c *config.Config) { c.InitialClusterToken = "drill" },
		"address": func(c *config.Config) { c.AdvertisePeerURLs[0].Host = "127.0.0.2:2380" },
	} {
		t.Run(flag, func(t *testing.T) {
			c, drill, h := owned(t)
			change(drill)
			restore(t, drill)
			wantError(t, claim(t, drill, restoredCluster), "troupectl backup transfer --to b --url")
			extend(h)
			must(t, check(t, drill, restoredCluster))
			addRestored(t, c, h, replay.BumpStep) // as version 0.4 would
			must(t, check(t, c, original))
		})
	}
}

func TestOwnership_ASuccessorNeedsNoClockButAnOriginalThatHasEnded(t *testing.T) {
	c, twin, h := owned(t)
	must(t, claim(t, twin, restoredCluster))
	must(t, check(t, c, original))
	addHead(t, c, "b-0001", continuous.RestorePoint{Index: 1, Revision: 3, Time: h.Now.Add(-time.Hour)})
	wantError(t, check(t, c, original), "a restore has replaced it")
	must(t, check(t, twin, restoredCluster))
	wantLatest(t, c, "b")

	extend(h)
	must(t, errors.Join(check(t, c, original), claim(t, c, original)))
	wantLatest(t, c, "")
}

func TestOwnership_ATransferOutlastsLateWritesAndCanBeUndone(t *testing.T) {
	c, site, h := owned(t)
	site.Name = "elsewhere"
	restore(t, site)
	extend(h)
	_, err := continuousBackupOf(t, c).Transfer(t.Context(), "b")
	must(t, errors.Join(err, check(t, site, restoredCluster), claim(t, site, restoredCluster)))
	addRestored(t, c, h, replay.BumpStep)
	h.Now = h.Now.Add(2 * time.Hour)
	extend(h)
	wantLatest(t, c, "b")
	wantError(t, check(t, c, original), "its backup was transferred")
	wantError(t, ownership(t, c, original).Confirm(t.Context()), "belongs to")
	wantError(t, claim(t, c, 0xd), "belongs to") // a restore at the old site

	_, err = continuousBackupOf(t, c).Transfer(t.Context(), "c1")
	must(t, errors.Join(err, check(t, c, original), claim(t, c, original)))
	wantLatest(t, c, "c1")
}

func damageRecord(t *testing.T, c *config.Config, number string) {
	write(t, filepath.Join(c.Archive.URL, continuous.OwnerPrefix+"00000000000"+number), "troupe-archive 1\n{}\n00\n")
}

func TestOwnership_ADamagedRecordUndoesNoTransfer(t *testing.T) {
	c, site, h := owned(t)
	site.Name = "elsewhere"
	_, err := continuousBackupOf(t, c).Transfer(t.Context(), "b")
	must(t, err)
	addRestored(t, c, h, replay.BumpStep)
	wantError(t, check(t, c, original), "its backup was transferred")

	damageRecord(t, c, "2")
	wantError(t, check(t, c, original), "owner is unknown")
	wantError(t, backupOf(t, c).LastResult(original), "its backup was transferred")
	wantError(t, claim(t, c, original), "owner is unknown")
	wantError(t, ownership(t, c, original).Confirm(t.Context()), "is unknown")
	must(t, errors.Join(check(t, site, restoredCluster), claim(t, site, restoredCluster)))
	wantLatest(t, c, "b")

	_, err = continuousBackupOf(t, c).Transfer(t.Context(), "b")
	must(t, errors.Join(err, claim(t, site, restoredCluster)))
	wantError(t, check(t, c, original), "its backup was transferred")
}

func TestOwnership_ADamagedRecordStopsNeitherTheWriterNorARestore(t *testing.T) {
	c, twin, _ := owned(t)
	damageRecord(t, c, "1")
	must(t, errors.Join(check(t, c, original), claim(t, c, original)))
	restore(t, twin)
	if err := check(t, twin, restoredCluster); backuprules.IsSuperseded(err) {
		t.Error(err)
	}
	wantError(t, claim(t, twin, restoredCluster), "owner is unknown") // which the writer has not covered up
}

func TestOwnership_OfABackupWithoutARecord(t *testing.T) {
	c := member(t)
	fill(t, c)
	restore(t, c) // its database had none of the new members
	must(t, backupOf(t, c).NoteRestored())
	wantError(t, claim(t, c, restoredCluster), "belongs to another cluster, c1,")
	c.DataDir = t.TempDir() // restored by hand
	must(t, errors.Join(backupOf(t, c).NoteRestored(), claim(t, c, restoredCluster)))
}

func TestOwnership_ARestoreByHandStopsNoUnrecordedOriginal(t *testing.T) {
	c, drill := member(t), member(t)
	drill.Archive = c.Archive
	drill.Name = "drill"
	h := fill(t, c)
	must(t, backupOf(t, drill).NoteRestored())
	must(t, errors.Join(claim(t, drill, restoredCluster), claim(t, drill, restoredCluster)))
	addRestored(t, c, h, replay.BumpStep)
	must(t, errors.Join(check(t, c, original), claim(t, c, original)))

	_, err := continuousBackupOf(t, c).Transfer(t.Context(), "c1")
	must(t, err)
	wantError(t, claim(t, drill, 0xd), "belongs to another cluster, c1,")
}

func TestCheckReach(t *testing.T) {
	c := member(t)
	h := fill(t, c)
	h.Edit = func(header *continuous.Header) { header.Segment.Anchor.Index = header.Segment.Last }
	extend(h)
	for p, behind := range map[backuprules.Position]bool{
		{Cluster: original, Index: 3, Revision: 3}: true,
		{Cluster: original, Index: 4, Revision: 3}: false, // only its database lags
		{Cluster: original, Index: 3, Revision: 4}: false, // no key has changed since
		{Cluster: 0xd, Index: 1, Revision: 1}:      false,
	} {
		err := backupOf(t, c).CheckReach(t.Context(), p)
		if (err != nil) != behind {
			t.Errorf("%+v: %v", p, err)
		}
		// `troupectl data verify` reads the backup's index from the stored message.
		stored := findings.List{{Kind: proto.BehindBackup, Reason: fmt.Sprint(err)}}
		if got := walmatch.LogLossOf(stored, p.Index); (got.Reached > p.Index) != behind {
			t.Errorf("%q shows %+v", err, got)
		}
	}
}
