package replay

import (
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// BumpStep is the unit of a revision bump. It exceeds a week of 1,600 writes a second.
const BumpStep = 1_000_000_000

const (
	// revisionsPerMilli exceeds the writes that a cluster sustains.
	revisionsPerMilli = 100
	// silenceCountedMax limits what a wrong clock can add to a revision.
	silenceCountedMax = 365 * 24 * time.Hour
)

// LastRevision returns the highest revision that the chains' clusters are known to have reached.
func LastRevision(chains []*continuous.Chain) int64 { return int64(highest(chains).Revision) }

// highest returns the last moment with the highest revision.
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

// Floor returns the least revision at which a cluster that is restored now should start.
//
// The archive does not show a restored cluster whose backup has not begun. Say that it ends at noon with revision 5. A
// cluster is restored at 12:10, takes 30 writes, and is restored again at 12:11 because the moment was wrong. With the
// same bump, those 30 revisions would be used twice. So the floor grows with the time since noon, faster than the first
// restored cluster can write.
func Floor(chains []*continuous.Chain, now time.Time) proto.Revision {
	last := highest(chains)
	silence := min(max(now.Sub(last.Time), 0), silenceCountedMax)
	return last.Revision + BumpStep + proto.Revision(silence.Milliseconds()*revisionsPerMilli)
}

// BumpFor returns a multiple of BumpStep that makes up for so many revisions, and at least half a step more. That
// margin is for the revisions that clients have seen, but that were not archived.
func BumpFor(behind int64) uint64 { return uint64((behind+BumpStep/2)/BumpStep+1) * BumpStep }

// Bump returns the bump that takes the plan's result beyond all chains.
func (p Plan) Bump(chains []*continuous.Chain) uint64 {
	last, behind := LastRevision(chains), int64(0)
	for _, s := range p.starts { // the result is not before its base
		behind = max(behind, last-int64(s.base.Base.At.Revision))
	}
	return BumpFor(behind)
}
