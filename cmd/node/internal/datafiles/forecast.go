package datafiles

import (
	"math"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// forecastWindow is the period over which the WAL's growth is measured. forecastStep is the shortest time between two
	// samples.
	forecastWindow = 10 * time.Minute
	forecastStep   = 3 * time.Second
)

// Forecast estimates how long it will take until the growing WAL fills its disk.
type Forecast struct {
	samples []growth
	seconds atomic.Pointer[float64]
}

type growth struct {
	at       time.Time
	appended int64
}

// Observe updates the estimate. appended is the number of bytes appended to the WAL since the member started, and free
// is the free space on the WAL's disk. Calls must not overlap.
func (f *Forecast) Observe(now time.Time, appended, free int64) {
	for len(f.samples) > 1 && now.Sub(f.samples[1].at) >= forecastWindow {
		f.samples = slices.Delete(f.samples, 0, 1)
	}
	if n := len(f.samples); n == 0 || now.Sub(f.samples[n-1].at) >= forecastStep {
		f.samples = append(f.samples, growth{now, appended})
	}
	span, grown := now.Sub(f.samples[0].at), appended-f.samples[0].appended
	switch {
	case free == 0:
		f.seconds.Store(new(0.0))
	case free == math.MaxInt64 || span < forecastStep:
		f.seconds.Store(nil)
	case grown == 0:
		f.seconds.Store(new(math.Inf(1)))
	default:
		f.seconds.Store(new(span.Seconds() * float64(free) / float64(grown)))
	}
}

// Seconds returns the estimated time until the disk is full. It returns NaN if there is no estimate, and +Inf if the
// WAL is not growing. Any goroutine may call it.
func (f *Forecast) Seconds() float64 {
	if seconds := f.seconds.Load(); seconds != nil {
		return *seconds
	}
	return math.NaN()
}
