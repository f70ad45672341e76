package replay

import "troupe/cmd/internal/backup/archive"

// BumpStep is the unit of a revision bump. It exceeds a week of 1,600 writes a second.
const BumpStep = 1_000_000_000

// LastRevision returns the highest revision that the chains' clusters are known to have reached.
func LastRevision(chains []*archive.Chain) (last int64) {
	for _, c := range chains {
		if c.Head != nil {
			last = max(last, int64(c.Head.Segment.End.Revision))
		}
	}
	return last
}

// BumpFor returns a multiple of BumpStep that makes up for so many revisions, and at least half a step more. That
// margin is for the revisions that clients have seen, but that were not archived.
func BumpFor(behind int64) uint64 { return uint64((behind+BumpStep/2)/BumpStep+1) * BumpStep }

// Bump returns the bump that takes the plan's result beyond all chains.
func (p Plan) Bump(chains []*archive.Chain) uint64 {
	last, behind := LastRevision(chains), int64(0)
	for _, s := range p.starts { // the result is not before its base
		behind = max(behind, last-int64(s.base.Base.At.Revision))
	}
	return BumpFor(behind)
}
