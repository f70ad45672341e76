package replay

import (
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// BumpStep is the unit in which a restore raises the revision. It is more than the revisions that a cluster uses in a
// week at 1,600 writes a second.
const BumpStep = 1_000_000_000

const (
	// revisionsPerMilli is how fast Floor grows with time. It exceeds the write rate that any cluster sustains.
	revisionsPerMilli = 100
	// silenceCountedMax caps the time since the backup's end that Floor counts, which limits how far a wrong clock can
	// raise the revision.
	silenceCountedMax = 365 * 24 * time.Hour
)

// LastRevision returns the highest revision that the chains' clusters are known to have reached.
func LastRevision(chains []*continuous.Chain) int64 { return int64(highest(chains).Revision) }

// highest returns the restore point with the highest revision among the chains' head segments. If several have that
// revision, it returns the latest.
func highest(chains []*continuous.Chain) (last continuous.RestorePoint) {
	for _, c := range chains {
		if c.Head == nil {
			continue
		}
		end := c.Head.Segment.End
		if end.Revision > last.Revision || end.Revision == last.Revision && end.Time.After(last.Time) {
			last = end
		}
	}
	return last
}

// Floor returns the lowest revision at which a cluster that is restored at the time now should start.
//
// A restored cluster leaves no trace in the backup until it begins to write there. Suppose the backup ends at noon with
// revision 5. A cluster is restored at 12:10 and accepts 30 writes. At 12:11 it is restored again, because the first
// restore point was wrong. If both restores used the same bump, those 30 revisions would be used twice. So the floor
// grows with the time since noon, faster than the first restored cluster can write.
func Floor(chains []*continuous.Chain, now time.Time) proto.Revision {
	last := highest(chains)
	silence := min(max(now.Sub(last.Time), 0), silenceCountedMax)
	return last.Revision + BumpStep + proto.Revision(silence.Milliseconds()*revisionsPerMilli)
}

// BumpFor returns the revision bump for a database that lags by behind revisions. The bump is a multiple of BumpStep,
// and exceeds behind by at least half a step. That margin covers revisions that clients have seen, but that never
// reached the backup.
func BumpFor(behind int64) uint64 { return uint64((behind+BumpStep/2)/BumpStep+1) * BumpStep }

// Bump returns a revision bump that puts the database restored by p beyond the last revision of every chain.
func (p Plan) Bump(chains []*continuous.Chain) uint64 {
	last, behind := LastRevision(chains), int64(0)
	for _, s := range p.starts { // the restored revision is at least the base backup's revision
		behind = max(behind, last-int64(s.base.Base.At.Revision))
	}
	return BumpFor(behind)
}
