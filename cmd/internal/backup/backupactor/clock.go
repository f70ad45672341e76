package backupactor

import "time"

// clock separates the monotonic clock from the wall clock. All times in the core are monotonic: the wall time of the
// start, plus the time that has passed since. Only headers and the status have wall times.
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

// nowAndOffset also returns how far the wall clock is ahead. One reading gives both, or a pause between two would look
// like a step.
func (c clock) nowAndOffset() (time.Time, time.Duration) {
	reading := c.read()
	now, wall := c.monotonic(reading), reading.Round(0)
	if c.wall != nil {
		wall = c.wall(reading)
	}
	return now, wall.Sub(now)
}
