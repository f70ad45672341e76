package authactor

import "time"

// pauseRounds of bcrypt take about 0.5 ms. After them the requests that have arrived get the processor.
const pauseRounds = 8

// pacer makes one password check give way to requests.
//
// Go has no priorities, and lets a goroutine run for 10 ms. With a check on every processor, a write would wait that
// long at each of its steps. So the checks pause often while they occupy more than half of the processors. A pause
// costs little on an idle member. On a busy one it can be long, and hundreds of them would make logins time out, so a
// check that has spent half of its time in pauses skips the next ones.
type pacer struct {
	// crowded reports whether checks occupy more than half of the processors.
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

// afterRound pauses if that is due after so many rounds.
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
