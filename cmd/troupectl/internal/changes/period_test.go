package changes

import (
	"math"
	"testing"

	"troupe/cmd/troupectl/internal/times"
)

func TestRemains_OfAnUnknownStartAreThoseWithATime(t *testing.T) {
	for _, c := range []struct {
		period  Period
		from    int64
		partial bool
	}{
		{Period{First: 30, FirstTimed: 11}, 30, false},
		{Period{First: times.UnknownStart, FirstTimed: 11}, 11, true},
		{Period{First: times.UnknownStart, FirstTimed: 2}, 2, false},
		{Period{First: times.UnknownStart, FirstTimed: times.Table{}.FirstTimed()}, math.MaxInt64, true},
	} {
		if from, partial := c.period.Remains(); from != c.from || partial != c.partial {
			t.Errorf("%+v: got %d, %v", c, from, partial)
		}
	}
}
