package mirror

import (
	"slices"
	"time"
)

// sightingsMax bounds the memory of a long outage. Beyond it, the lag is overstated while the mirror catches up.
const sightingsMax = 4096

// position is how far the copy has come. Revisions carry no time, so the lag counts from when the mirror saw them.
type position struct {
	// revision is that of the source which the copy equals, or 0 before the first comparison has ended.
	revision int64
	// ahead lists later revisions of the source, oldest first.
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

// lag returns for how long, at a given time, the oldest revision that the copy still lacks had been known.
func (p *position) lag(at time.Time) time.Duration {
	if len(p.ahead) == 0 {
		return 0
	}
	return max(at.Sub(p.ahead[0].at), 0)
}
