package capacity

import "math"

const (
	// precision ends a search: the smallest size that failed is at most this factor above the largest that was served.
	precision = 1.1
	// factorMax is the longest step of a search.
	factorMax = 2
)

// search finds the largest size that a server serves. It steps away from the first size until one size was served and
// another failed, and then bisects. Each step is the square of the one before, so a good guess costs two trials and a
// bad one only a few more.
type search struct {
	first, limit int
	// factor is the length of the next step.
	factor float64
	// served is the largest size that was served, and failed the smallest that was not. Zero means none yet.
	served, failed int
}

// next returns the size to try, or 0 when the search is over.
func (s search) next() int {
	switch {
	case s.served == 0 && s.failed == 0:
		return min(s.first, s.limit)
	case s.served == s.limit:
		return 0
	case s.failed == 0:
		return min(max(int(float64(s.served)*s.factor), s.served+1), s.limit)
	case s.served == 0:
		return min(int(math.Ceil(float64(s.failed)/s.factor)), s.failed-1)
	case s.failed <= max(int(math.Ceil(float64(s.served)*precision)), s.served+1):
		return 0
	default:
		return max(int(math.Sqrt(float64(s.served)*float64(s.failed))), s.served+1)
	}
}

// after returns the search with the outcome of one more trial.
func (s search) after(size int, served bool) search {
	if s.served != 0 || s.failed != 0 {
		s.factor = min(s.factor*s.factor, factorMax)
	}
	if served {
		s.served = size
	} else {
		s.failed = size
	}
	return s
}
