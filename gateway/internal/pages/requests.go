package pages

import (
	"fmt"
	"maps"
	"slices"

	"troupe/gateway/internal/telemetry"
)

// requestsView describes the reads and proposals that ended since the previous sample.
type requestsView struct {
	// Rate is null without a recent earlier sample.
	Rate *float64 `json:"per_second"`
	// P50 and P99 are latency quantiles, rounded up to the bound of a histogram bucket. They are 0 if no request has
	// ended. A quantile above the last bucket is reported as twice that bucket's bound.
	P50 float64 `json:"p50_seconds"`
	P99 float64 `json:"p99_seconds"`
}

// viewRequests computes the request rate and latency from two histogram readings that were taken seconds apart.
func viewRequests(before, after telemetry.RequestCounts, seconds float64) requestsView {
	if seconds <= 0 {
		return requestsView{}
	}
	ended := float64(after.Total - before.Total)
	quantile := func(q float64) (bound float64) {
		if ended == 0 {
			return 0
		}
		for _, bound = range slices.Sorted(maps.Keys(after.Within)) {
			if float64(after.Within[bound]-before.Within[bound]) >= q*ended {
				return bound
			}
		}
		return 2 * bound
	}
	return requestsView{new(ended / seconds), quantile(0.5), quantile(0.99)}
}

// String describes the requests in one line.
func (r requestsView) String() string {
	return fmt.Sprintf("requests: %s per second | p50 %s | p99 %s", formatRate(r.Rate), formatSeconds(r.P50),
		formatSeconds(r.P99))
}
