package mirror

import (
	"testing"
	"time"
)

func TestPosition_LagCountsFromTheOldestMissingRevision(t *testing.T) {
	var p position
	const last = 2 * sightingsMax
	for revision := range int64(last + 1) { // revision n is seen at second n
		p.sourceReached(revision, time.Unix(revision, 0))
	}
	if len(p.ahead) > sightingsMax || p.sourceRevision() != last {
		t.Fatalf("%d sightings up to revision %d", len(p.ahead), p.sourceRevision())
	}
	for _, c := range []struct{ revision, seconds int64 }{{0, last - 1}, {9, last - 10}, {last, 0}} {
		p.advance(c.revision)
		if got := p.lag(time.Unix(last, 0)); got != time.Duration(c.seconds)*time.Second {
			t.Errorf("%+v: the lag is %v", c, got)
		}
	}
}
