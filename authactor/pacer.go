package authactor

import (
	"runtime"
	"time"
)

const (
	// yieldRounds of bcrypt take about 0.25 ms. After them the goroutines that are ready get the processor.
	yieldRounds = 4
	// sleepRounds take about 4 ms. After them the computation sleeps instead, because Go polls the network only on an idle
	// processor, and otherwise every 10 to 20 ms. Such a sleep can last 1 ms, so more of them would slow logins down.
	sleepRounds = 64
	sleepLength = 50 * time.Microsecond
)

// pacer makes one password check give way to requests.
//
// Go has no priorities, and lets a goroutine run for 10 ms. With a check on every processor, a write would wait that
// long at each of its steps. So the checks pause often while they occupy more than half of the processors. A pause
// costs little on an idle member. On a busy one it can be long, and hundreds of them would make logins time out, so a
// check that has spent half of its time in pauses skips the next ones.
type pacer struct {
	// crowded reports whether checks occupy more than half of the processors.
	crowded      func() bool
	now          func() time.Time
	yield, sleep func()

	began  time.Time
	paused time.Duration
}

func (c *Client) newPacer() *pacer {
	return &pacer{
		crowded: func() bool { return c.pending() > int64(c.processors/2) },
		now:     c.clock.Now,
		yield:   runtime.Gosched,
		sleep:   func() { time.Sleep(sleepLength) },
		began:   c.clock.Now(),
	}
}

// afterRound pauses if that is due after so many rounds.
func (p *pacer) afterRound(rounds uint64) {
	if rounds%yieldRounds != 0 || !p.crowded() {
		return
	}
	before := p.now()
	if p.paused > before.Sub(p.began)/2 {
		return
	}
	if rounds%sleepRounds == 0 {
		p.sleep()
	} else {
		p.yield()
	}
	p.paused += p.now().Sub(before)
}
