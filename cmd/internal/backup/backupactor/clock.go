package backupactor

import "time"

// clock provides monotonic time and wall time separately. The type core measures timeouts and ages in monotonic time,
// which is the wall time at the actor's start, plus the time that has elapsed since. It uses wall times for what is
// stored or shown, such as object headers, and for comparisons with stored times.
type clock struct {
	read  func() time.Time
	start time.Time
	// wall is Config.WallClock.
	wall func(time.Time) time.Time
}

func (c clock) now() time.Time { return c.monotonic(c.read()) }

func (c clock) monotonic(reading time.Time) time.Time {
	return c.start.Round(0).Add(reading.Sub(c.start))
}

func (c clock) wallNow() time.Time {
	now, offset := c.nowAndOffset()
	return now.Add(offset)
}

// nowAndOffset returns the monotonic time, and how far the wall clock is ahead of it. Both come from one reading of the
// clock. With two readings, a pause between them would look like a step of the wall clock.
func (c clock) nowAndOffset() (time.Time, time.Duration) {
	reading := c.read()
	now, wall := c.monotonic(reading), reading.Round(0)
	if c.wall != nil {
		wall = c.wall(reading)
	}
	return now, wall.Sub(now)
}
