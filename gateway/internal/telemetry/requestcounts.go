package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// RequestCounts is the request histogram, summed over all types and outcomes.
type RequestCounts struct {
	Total uint64
	// Within counts, for each bucket's bound in seconds, the requests that took at most that long.
	Within map[float64]uint64
}

// Counts returns the counts since the start.
func (t *RequestTimes) Counts() RequestCounts {
	series := make(chan prometheus.Metric)
	go func() {
		defer close(series)
		t.all.Collect(series)
	}()
	counts := RequestCounts{Within: map[float64]uint64{}}
	for s := range series {
		var m dto.Metric
		_ = s.Write(&m) // writing a histogram never fails
		counts.Total += m.GetHistogram().GetSampleCount()
		for _, b := range m.GetHistogram().GetBucket() {
			counts.Within[b.GetUpperBound()] += b.GetCumulativeCount()
		}
	}
	return counts
}
