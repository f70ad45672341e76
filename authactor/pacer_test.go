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
		sleeps  int
	}{
		"free processors": {false, time.Microsecond, 0, 0},
		"an idle member":  {true, time.Microsecond, rounds / yieldRounds, rounds / sleepRounds},
		// Each pause is as long as a quarter of the computation.
		"a busy member": {true, rounds / 4 * round, 4, 0},
	} {
		var now time.Time
		var pauses, sleeps int
		pause := func() {
			pauses++
			now = now.Add(c.pause)
		}
		p := pacer{crowded: func() bool { return c.crowded }, now: func() time.Time { return now }, yield: pause}
		p.sleep = func() {
			sleeps++
			pause()
		}
		for n := range uint64(rounds) {
			now = now.Add(round)
			p.afterRound(n + 1)
		}
		if pauses < c.pauses || pauses > c.pauses+1 || sleeps < c.sleeps {
			t.Errorf("%s: %d pauses, of which %d were sleeps", name, pauses, sleeps)
		}
	}
}
