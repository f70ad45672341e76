package placement

import "time"

const (
	// pauseLength is the length of the Pause after every leadership transfer, whoever began the transfer and whether or
	// not it succeeded.
	pauseLength = time.Minute + pauseSlack
	// pauseSlack is how much longer another member's Pause, the wait after a leadership transfer, must be before this
	// member adopts it. Members keep sending the remaining time to each other, and without the slack each round trip would
	// prolong the pause.
	pauseSlack = 3 * time.Second
)

// Pause is the time after a leadership transfer during which this package starts no further transfer. Every member
// keeps a Pause and sends the remaining time with its heartbeats or heartbeat responses (see Note), so the pause
// survives a change of the leader and the restart of any member. All times are measured from the member's start.
type Pause struct{ until time.Duration }

// Begin starts the pause anew.
func (p *Pause) Begin(now time.Duration) { p.until = now + pauseLength }

// Adopt extends the pause between leadership transfers to another member's remaining seconds, if those exceed this
// member's remaining time by more than pauseSlack.
//
// The slack is needed because the time in a Note is rounded up, and is out of date when it arrives. If m1 has 9.2 s
// left, it sends 10 s to m2, and m2 sends 10 s back. Without the slack m1 would adopt that value, and the pause would
// never end.
func (p *Pause) Adopt(now time.Duration, seconds uint8) {
	if left := min(time.Duration(seconds)*time.Second, pauseLength); left > p.Left(now)+pauseSlack {
		p.until = now + left
	}
}

// Left returns the remaining time of the pause.
func (p *Pause) Left(now time.Duration) time.Duration { return max(0, p.until-now) }

// Seconds returns the remaining time of the pause for a Note, rounded up to whole seconds.
func (p *Pause) Seconds(now time.Duration) uint8 {
	return uint8((p.Left(now) + time.Second - 1) / time.Second)
}
