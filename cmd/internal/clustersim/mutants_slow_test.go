//go:build slow

package clustersim

import (
	"testing"

	"troupe/raftactor/disk"
)

func init() { slowTier = true }

// mutant is a bug, the checker that is meant for it, and the seed at which the search begins. A change to the product
// may outdate that seed, which costs only time.
type mutant struct {
	bug     mutation
	checker invariant
	seed    uint64
}

// requireCaught requires that each bug is caught within searchMax seeds, by a seed that passes without the bug.
func (s suite) requireCaught(t *testing.T, stride uint64, mutants []mutant) {
	passed := map[uint64]bool{}
	for _, m := range mutants {
		t.Run(string(m.bug), func(t *testing.T) {
			for i := uint64(0); i < searchMax; i += stride {
				seed := m.seed + i
				f := s.simulate(t, seed, m.bug).failure
				if f == nil || f.invariant != m.checker {
					if f != nil {
						t.Logf("seed %d, by another checker: %.200s", seed, f)
					}
					continue
				}
				t.Logf("seed %d: %.200s", seed, f)
				passed[seed] = passed[seed] || s.simulate(t, seed, none).failure == nil
				if !passed[seed] {
					t.Errorf("seed %d also fails without the bug", seed)
				}
				return
			}
			t.Errorf("no violation of %q in %d seeds", m.checker, searchMax)
		})
	}
}

func TestMutations(t *testing.T) {
	clusterSuite.requireCaught(t, 1, []mutant{
		{ackBeforeFsync, quorumDurability, 1},
		{staleReadIndex, linearizable, 3},
		{deposedRenewal, leaseHolds, 54},
		{resentProposal, atMostOnce, 10},
		{halfInstalled, statesMatch, 170},
		{droppedAtResync, watchComplete, 62},
		{alteredInBackup, backupRestores, 1},
	})
	clusterSuite.requireCaught(t, 8, []mutant{ // every eighth seed from 5 is a backup run
		{staleKey, reportRestores, 13},
		{guessedTime, timeIsRight, 13},
		{shortRetention, pruningKeeps, 5},
		{plaintextPart, staysEncrypted, 5},
		{stuckReadOnly, backupRecovers, 53},
	})
}

func TestFailoverMutations(t *testing.T) {
	failoverSuite.requireCaught(t, 1, []mutant{
		{joinedTerms, atMostOnce, 83}, {markIgnored, atMostOnce, 4}, {abandonedSent, abandonedDropped, 7},
	})
}

func TestConcurrentChangeMutations(t *testing.T) {
	concurrentChangeSuite.requireCaught(t, 1, []mutant{{forwardedUnchecked, changesKeepQuorum, 1}})
}

func TestFailedSyncMutations(t *testing.T) {
	failedSyncSuite.requireCaught(t, 1, []mutant{{notRewritten, filesAgree, 2}})
}

func TestLockMutations(t *testing.T) {
	lockSuite.requireCaught(t, 1, []mutant{{blindValueChange, valueStays, 1}})
}

func TestFormingMutations(t *testing.T) {
	formingSuite.requireCaught(t, 1, []mutant{
		{silenceIsEmpty, bootstrappedEmpty, 199},
		{listsIgnored, oneCluster, 93},
		{backupIgnored, bootstrappedEmpty, 36},
		{idFromFlags, oneDisk, 1},
	})
}

func TestAccidentMutations(t *testing.T) {
	accidentSuite.requireCaught(t, 1, []mutant{
		{restoredAlone, oneCluster, 79},
		{restoreUnconfirmed, restoreComplete, 112},
		{firstBackup, restoreComplete, 4},
		{anyResponse, ownCluster, 70},
		{anyVolume, ownVolume, 27},
		{startUnchecked, supersededStays, 14},
		{writerUnchecked, supersededStays, 117},
		{sourceForgotten, restoreComplete, 8},
		{supersededForgotten, supersededStays, 7},
		{ownerUnchecked, drillHarmless, 1},
		{learnersOnly, unattended, 23},
	})
}

// A sync that does nothing also breaks an order of writes. Without the sync of a .snap file, for example, the WAL's
// record of it is durable first, and without the sync of that record, older segments are released too early.
func TestCrashMutations(t *testing.T) {
	mutants := []mutant{{unsyncedCommit, filesAgree, 1}, {unconfirmedCommit, filesAgree, 2}}
	seeds := map[disk.Point]uint64{
		disk.CreateFile: 20, disk.CreateDir: 4, disk.Confirm: 2, disk.CutTail: 2, disk.CutNew: 31,
		disk.OpenDir: 3, disk.SnapDir: 2, disk.SnapRecord: 4,
	}
	for _, point := range disk.Points() {
		switch point {
		case disk.Broken: // a copy for people to look at; no start reads it
		case disk.Open: // a sole voter syncs its vote into that segment before anything else; raftactor has the test
		case disk.CreateParent, disk.OpenParent: // creating member/findings syncs it too; raftactor has the test
		case disk.Append, disk.CreateDir, disk.CutTail, disk.CutDir, disk.OpenDir:
			mutants = append(mutants, mutant{skippedSync(point), quorumDurability, max(1, seeds[point])})
		default:
			mutants = append(mutants, mutant{skippedSync(point), filesAgree, max(1, seeds[point])})
		}
	}
	crashSuite.requireCaught(t, 1, mutants)
}
