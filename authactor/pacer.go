package authactor

import "time"

// pauseRounds is the number of bcrypt rounds between two pauses, in which waiting requests get the processor. That many
// rounds take about 0.5 ms.
const pauseRounds = 8

// pacer pauses one bcrypt password check at short intervals, so that other requests can run.
//
// Go has no goroutine priorities, and lets a goroutine run for 10 ms. If every processor ran a password check, a write
// would wait that long at each of its steps. So password checks pause while they occupy more than half of the
// processors.
//
// A pause is short on an idle member, but can be long on a busy member, where hundreds of pauses would make a login
// time out. So a check skips its pauses while it has spent more than half of its time in them.
type pacer struct {
	// crowded reports whether bcrypt computations occupy more than half of the processors.
	crowded func() bool
	now     func() time.Time
	pause   func()

	began  time.Time
	paused time.Duration
}

func (c *Client) newPacer(pause func()) *pacer {
	return &pacer{
		crowded: func() bool { return c.pending() > int64(c.processors/2) },
		now:     c.clock.Now,
		pause:   pause,
		began:   c.clock.Now(),
	}
}

// afterRound is called after each bcrypt round with the number of finished rounds, and pauses if a pause is due.
func (p *pacer) afterRound(rounds uint64) {
	if rounds%pauseRounds != 0 || !p.crowded() {
		return
	}
	before := p.now()
	if p.paused > before.Sub(p.began)/2 {
		return
	}
	p.pause()
	p.paused += p.now().Sub(before)
}
