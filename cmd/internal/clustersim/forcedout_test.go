package clustersim

import (
	"slices"
	"testing"
	"time"

	"troupe/cmd/internal/findings"
	"troupe/proto"
)

var forcedOutSuite = suite{simulate: simulateForcedOut, seeds: 24, coverage: []string{
	"its start is refused", "the others run during the forced start", "the forced start is undone",
}}

func TestForcedOut(t *testing.T) { forcedOutSuite.run(t) }

// simulateForcedOut has no model of the log. After the parting, every member counts as a stranger.
func simulateForcedOut(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x5f, bug)
	w.mix.resizes = true // so that there is no spare member
	w.learner.Role = proto.LearnerManual
	w.forcing = true
	w.strangers = &strangerRun{}
	w.bootstrap(pick(w, 3, 3, 5))
	return w.play(w.forceAndSupervise)
}

func (w *world) forceAndSupervise() {
	for _, m := range w.members {
		m.refounded = true
		w.start(m)
	}
	w.require("the first writes end", func() bool { return w.count[strayWritesEnd] == len(w.members) })
	chosen := w.random.IntN(len(w.members))
	forced, others := w.members[chosen], slices.Delete(slices.Clone(w.members), chosen, chosen+1)
	forced.process.exit(w.oneIn(2), time.Hour)
	if w.oneIn(2) {
		w.note("the others run during the forced start", forced)
	} else {
		for _, m := range others {
			m.process.exit(w.oneIn(2), w.upTo(3*w.cfg.Election))
		}
	}
	forced.forced = true
	w.start(forced)
	for range 3 { // a crash may come before the removal is stored
		w.sleep(w.upTo(2 * w.cfg.Election))
		if m := others[w.random.IntN(len(others))]; !m.process.dead {
			m.process.exit(w.oneIn(2), w.upTo(w.cfg.Election))
		}
	}
	w.require("the others have exited as removed", func() bool {
		return !slices.ContainsFunc(others, func(m *member) bool { return !m.retired })
	})

	forced.process.exit(w.oneIn(2), time.Hour)
	forced.retired = true
	w.strangers.parted = true
	w.restartRetired(others)
	w.sleep(10 * w.cfg.Election)

	w.note("the forced start is undone", forced)
	w.strangers.parted = false
	for _, m := range others {
		check(m.disk.Remove(findings.Path(dataDir)))
	}
	ends := w.count[strayWritesEnd]
	w.restartRetired(others)
	w.require("the others serve again", func() bool { return w.count[strayWritesEnd] >= ends+len(others) })
}

func (w *world) restartRetired(members []*member) {
	for _, m := range members {
		m.retired = false
		w.start(m)
	}
}
