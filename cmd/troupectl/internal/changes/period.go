package changes

import "troupe/cmd/troupectl/internal/times"

// Period is the revisions from First to Last.
type Period struct {
	// First may be times.UnknownStart. The period then begins before FirstTimed, the oldest revision with a known time.
	First, FirstTimed, Last int64
}

// Remains returns the revision from which the keys that have outlasted a compaction are surely within the period, and
// whether earlier ones may be too. So a longer period lists all that a shorter one does, even if its start is unknown.
func (p Period) Remains() (from int64, partial bool) {
	if p.First != times.UnknownStart {
		return p.First, false
	}
	return p.FirstTimed, p.FirstTimed > 2 // no key has revision 1
}
