package backuprules_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay/backuptest"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
)

// forEachID runs a test for a restore with all of the owner's flags: with a new cluster ID, and with the owner's.
func forEachID(t *testing.T, test func(t *testing.T, twin *config.Config, id proto.ClusterID, h *backuptest.History)) {
	for _, id := range []proto.ClusterID{restoredCluster, original} {
		t.Run(id.String(), func(t *testing.T) {
			_, twin, h := owned(t)
			must(t, backupOf(t, twin).NoteRestored())
			test(t, twin, id, h)
		})
	}
}

func TestSuccession_ARealRestoreClaimsAfterTheSilence(t *testing.T) {
	forEachID(t, func(t *testing.T, twin *config.Config, id proto.ClusterID, h *backuptest.History) {
		wantError(t, claimAt(t, twin, id, h.Now.Add(time.Minute)), "may still run")
		wantError(t, claimAt(t, twin, id, h.Now.Add(110*time.Second)), "may still run")
		must(t, claimAt(t, twin, id, h.Now.Add(2*time.Minute)))
		extend(h)
		must(t, claimAt(t, twin, id, h.Now)) // the wait does not return
	})
}

func TestSuccession_AnOwnersClockThatIsAheadOnlyDelays(t *testing.T) {
	forEachID(t, func(t *testing.T, twin *config.Config, id proto.ClusterID, h *backuptest.History) {
		start := h.Now.Add(-24 * time.Hour)
		wantError(t, claimAt(t, twin, id, start), "may still run")
		must(t, claimAt(t, twin, id, start.Add(2*time.Minute)))
	})
}

func TestSuccession_ACopyThatHasSeenTheOwnerWriteWaitsForAnOperator(t *testing.T) {
	forEachID(t, func(t *testing.T, twin *config.Config, id proto.ClusterID, h *backuptest.History) {
		wantError(t, claimAt(t, twin, id, h.Now), "may still run")
		extend(h)
		later := h.Now.Add(time.Hour)
		if id == original {
			wantError(t, claimAt(t, twin, id, later), "backup-wait on each member")
			must(t, os.Remove(filepath.Join(twin.DataDir, "member", "backup-wait")))
		} else {
			wantError(t, claimAt(t, twin, id, later), "backup transfer --to b")
			wantError(t, claimAt(t, twin, id, later), "has written there since this one started")
			_, err := continuousBackupOf(t, twin).Transfer(t.Context(), "b")
			must(t, err)
		}
		must(t, claimAt(t, twin, id, later))
	})
}

func TestSuccession_AMemberThatHasJoinedACopyWaitsToo(t *testing.T) {
	_, joined, h := owned(t)
	wantError(t, claimAt(t, joined, restoredCluster, h.Now), "may still run")
	must(t, claimAt(t, joined, original, h.Now)) // as a replaced member of the owner
}

func TestSuccession_AnotherMembersChainIsNoSignOfTheOwner(t *testing.T) {
	forEachID(t, func(t *testing.T, twin *config.Config, id proto.ClusterID, h *backuptest.History) {
		wantError(t, claimAt(t, twin, id, h.Now), "may still run")
		chain := continuous.ChainName(id.String(), 2)
		addHead(t, twin, chain, continuous.RestorePoint{Index: 1, Revision: 3, Time: h.Now})
		must(t, claimAt(t, twin, id, h.Now, chain))
	})
}
