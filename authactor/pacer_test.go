package authactor

import (
	"testing"
	"time"
)

func TestPacer_PausesWhileCrowdedForAtMostHalfTheTime(t *testing.T) {
	const (
		rounds = 1024
		round  = 60 * time.Microsecond
	)
	for name, c := range map[string]struct {
		crowded bool
		pause   time.Duration
		pauses  int
	}{
		"free processors": {false, time.Microsecond, 0},
		"an idle member":  {true, time.Microsecond, rounds / pauseRounds},
		// Each pause is as long as a quarter of the computation.
		"a busy member": {true, rounds / 4 * round, 4},
	} {
		var now time.Time
		var pauses int
		pause := func() {
			pauses++
			now = now.Add(c.pause)
		}
		p := pacer{crowded: func() bool { return c.crowded }, now: func() time.Time { return now }, pause: pause}
		for n := range uint64(rounds) {
			now = now.Add(round)
			p.afterRound(n + 1)
		}
		if pauses < c.pauses || pauses > c.pauses+1 {
			t.Errorf("%s: %d pauses", name, pauses)
		}
	}
}
