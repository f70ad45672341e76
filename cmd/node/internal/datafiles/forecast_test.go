package datafiles

import (
	"math"
	"testing"
	"time"
)

func TestForecast_FollowsTheRecentGrowth(t *testing.T) {
	var f Forecast
	now, appended := time.Unix(0, 0), int64(1<<30)
	grow := func(duration time.Duration, bytesPerSecond, free int64) {
		for range duration / time.Second {
			now, appended = now.Add(time.Second), appended+bytesPerSecond
			f.Observe(now, appended, free)
		}
	}
	want := func(when string, seconds float64) {
		t.Helper()
		if got := f.Seconds(); got != seconds {
			t.Errorf("%s: got %v, want %v", when, got, seconds)
		}
	}
	if grow(time.Second, 1000, 1e6); !math.IsNaN(f.Seconds()) {
		t.Error("one sample gives a forecast")
	}
	grow(time.Minute, 1000, 1e6)
	want("steady growth", 1000)
	grow(11*time.Minute, 4000, 1e6)
	want("faster growth", 250)
	grow(11*time.Minute, 0, 1e6)
	want("no growth", math.Inf(1))
	grow(time.Second, 0, 0)
	want("a full disk", 0)
	if grow(time.Second, 1000, math.MaxInt64); !math.IsNaN(f.Seconds()) {
		t.Error("a disk of unknown size gives a forecast")
	}
	if limit := int(forecastWindow/forecastStep) + 2; len(f.samples) > limit {
		t.Errorf("%d samples are kept, want at most %d", len(f.samples), limit)
	}
}
