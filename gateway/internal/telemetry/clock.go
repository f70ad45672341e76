package telemetry

import "time"

// Now reads the monotonic clock of calls.
func Now() time.Duration { return monotonic() }

// LastLap returns what Now was at the call's last lap, which saves reading the clock.
func (c *Call) LastLap() time.Duration { return c.last }
