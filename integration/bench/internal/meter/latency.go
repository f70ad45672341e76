package meter

import (
	"slices"
	"time"
)

// Latencies are durations of requests in ascending order.
type Latencies []time.Duration

// Quantile gives the smallest duration that is not exceeded by the share of the requests, in milliseconds; 0 when there
// are none. Quantile 1 is the longest.
func (l Latencies) Quantile(share float64) float64 {
	if len(l) == 0 {
		return 0
	}
	at := min(int(share*float64(len(l))), len(l)-1)
	return float64(l[at].Microseconds()) / 1000
}

// With gives the latencies of two times as those of one.
func (l Latencies) With(more Latencies) Latencies {
	both := slices.Concat(l, more)
	slices.Sort(both)
	return both
}

// Timing is one request: when it was sent and how long its answer took.
type Timing struct {
	At   time.Time
	Took time.Duration
}

// Within gives the latencies of the requests that were sent and answered between two moments.
func Within(all []Timing, from, to time.Time) Latencies {
	return choose(all, func(one Timing) bool { return !one.At.Before(from) && !one.At.Add(one.Took).After(to) })
}

// Overlapping gives the latencies of the requests of which a part lies between two moments: one that was sent just
// before a stall shows the stall.
func Overlapping(all []Timing, from, to time.Time) Latencies {
	return choose(all, func(one Timing) bool { return one.At.Before(to) && one.At.Add(one.Took).After(from) })
}

func choose(all []Timing, chosen func(Timing) bool) Latencies {
	var l Latencies
	for _, one := range all {
		if chosen(one) {
			l = append(l, one.Took)
		}
	}
	slices.Sort(l)
	return l
}
