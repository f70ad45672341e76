package kubernetes

import (
	"cmp"
	"slices"
	"time"

	"troupe/integration/bench/internal/meter"
)

// reached is the moment at which a writer or a watch has learnt of a revision.
type reached struct {
	revision int64
	at       time.Time
}

// lagsAfterResponses returns how long after each write's response its event has reached each watch. Unlike
// traffic.lags, that leaves out the time for which the write has queued. The traffic must be closed.
func (f *traffic) lagsAfterResponses(closed time.Time) (all meter.Latencies) {
	for _, one := range f.feeds {
		for _, w := range f.watches.all {
			if w.resource == one.resource {
				all = appendLags(all, one.responses, w.deliveries, closed)
			}
		}
	}
	slices.Sort(all)
	return all
}

// appendLags appends one lag for each write. deliveries are in order, and a write beyond them counts until closed.
func appendLags(lags meter.Latencies, writes, deliveries []reached, closed time.Time) meter.Latencies {
	for _, write := range writes {
		delivered := closed
		i, _ := slices.BinarySearchFunc(deliveries, write.revision, func(r reached, revision int64) int {
			return cmp.Compare(r.revision, revision)
		})
		if i < len(deliveries) {
			delivered = deliveries[i].at
		}
		lags = append(lags, max(delivered.Sub(write.at), 0))
	}
	return lags
}
