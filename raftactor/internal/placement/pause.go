package placement

import "time"

const (
	// pauseLength follows every transfer of leadership, whoever began it and whether or not it succeeded.
	pauseLength = time.Minute + pauseSlack
	// pauseSlack is by how much another member's pause must be longer to be adopted. Members repeat it to each other, and
	// without the slack each trip over the network would prolong it.
	pauseSlack = 3 * time.Second
)

// Pause is the time during which placement moves no leader. Every member keeps one and passes it on in its notes, so it
// outlasts changes of the leader and the restart of any member. Times count from the member's start.
type Pause struct{ until time.Duration }

// Begin starts the pause anew.
func (p *Pause) Begin(now time.Duration) { p.until = now + pauseLength }

// Adopt takes over the pause of another member, if that is longer by more than pauseSlack.
//
// A note is rounded up, and ages on its way. If m1 has 9.2 s left, it tells m2 10 s, and m2 answers 10 s. Without the
// slack m1 would adopt that, and the pause would never end.
func (p *Pause) Adopt(now time.Duration, seconds uint8) {
	if left := min(time.Duration(seconds)*time.Second, pauseLength); left > p.Left(now)+pauseSlack {
		p.until = now + left
	}
}

// Left returns the rest of the pause.
func (p *Pause) Left(now time.Duration) time.Duration { return max(0, p.until-now) }

// Seconds returns the rest of the pause for a Note, rounded up.
func (p *Pause) Seconds(now time.Duration) uint8 {
	return uint8((p.Left(now) + time.Second - 1) / time.Second)
}
