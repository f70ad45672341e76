package mirror

import (
	"slices"
	"time"
)

// sightingsMax limits the length of position.ahead during a long outage. That list holds the source's revisions that
// are not copied yet, each with the time at which the mirror first saw it. Once the list is full, later revisions share
// the time of the last entry, so the lag is overstated while the mirror catches up.
const sightingsMax = 4096

// position tracks how far the copy has got, and how far it lags behind the source. Revisions carry no time, so the lag
// is measured from the time at which the mirror first saw a revision.
type position struct {
	// revision is the source's revision that the copy equals. It is 0 until the first comparison has finished.
	revision int64
	// ahead lists the later revisions that the mirror has seen in the source, oldest first.
	ahead []sighting
}

type sighting struct {
	revision int64
	at       time.Time
}

func (p *position) sourceReached(revision int64, now time.Time) {
	switch {
	case revision <= p.sourceRevision():
	case len(p.ahead) == sightingsMax:
		p.ahead[sightingsMax-1].revision = revision
	default:
		p.ahead = append(p.ahead, sighting{revision, now})
	}
}

func (p *position) advance(revision int64) {
	p.revision = revision
	p.ahead = slices.DeleteFunc(p.ahead, func(s sighting) bool { return s.revision <= revision })
}

func (p *position) sourceRevision() int64 {
	if len(p.ahead) == 0 {
		return p.revision
	}
	return p.ahead[len(p.ahead)-1].revision
}

// lag returns how long before the time at the mirror first saw the oldest revision that the copy still lacks. It
// returns 0 if the copy lacks none.
func (p *position) lag(at time.Time) time.Duration {
	if len(p.ahead) == 0 {
		return 0
	}
	return max(at.Sub(p.ahead[0].at), 0)
}
