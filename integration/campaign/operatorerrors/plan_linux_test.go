//go:build long

package operatorerrors

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

const (
	size     = 3
	majority = 2
	// shortBurst exceeds the length of a round's log. After longBurst, a member that is behind needs a snapshot.
	shortBurst = 200
	longBurst  = 16000
	// One seed in recoveryShare has a recovery.
	recoveryShare = 5
)

// origin is how a round's cluster came to be. That decides its members' flags, and the first entries of their logs.
type origin string

const (
	bootstrapped origin = "founded at once"
	fromFile     origin = "restored from a file"
	grown        origin = "grown from m1"
	regrown      origin = "restored on m1 alone, and grown"
	recovered    origin = "grown again after --force-new-cluster on m1"
)

// hasLoneInitialMember reports whether m1 has flags that list no other member.
func (o origin) hasLoneInitialMember() bool { return o == grown || o == regrown }

// absence is what happens to a member before the slips.
type absence string

const (
	stays   absence = "keeps running"
	killed  absence = "is killed"
	stopped absence = "is stopped"
	frozen  absence = "is frozen"
	cutOff  absence = "is cut off"
)

// plan is all that a seed decides.
type plan struct {
	seed             uint64
	origin           origin
	auto, supervised bool
	// A plan has either episodes or a recovery.
	episodes []episode
	recovery *recovery
}

// episode is some slips, and how the members leave before them and return afterwards.
type episode struct {
	operatorErrors   []operatorError
	leaving, returns []move
}

// move is one member's departure or return.
type move struct {
	member  int
	absence absence
	// writes says that clients write from this move to the next, pauses that there is time for an election in between,
	// and compacts that a compaction ends that time.
	writes, pauses, compacts bool
	// burst is how many more writes come before that compaction, so that one log outgrows another.
	burst int
}

// dice draws the parts of a plan.
type dice struct{ *rand.Rand }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

// members returns so many members, or for several numbers as many as one of them says.
func (d dice) members(counts ...int) []int {
	return slices.Sorted(slices.Values(d.Perm(size)[:pick(d, counts...)]))
}

func pick[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

func newPlan(seed uint64) plan {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	p := plan{seed: seed}
	p.origin = pick(d, bootstrapped, bootstrapped, bootstrapped, fromFile, fromFile, grown, grown, regrown, recovered)
	// A member with auto needs a list of all members, which the founder of a grown cluster does not have.
	p.auto = (p.origin == bootstrapped || p.origin == fromFile) && d.oneIn(4)
	p.supervised = d.oneIn(2)
	if seed%recoveryShare == 0 {
		p.auto = false
		p.recovery = d.recovery(p.origin)
		return p
	}
	for range pick(d, 1, 1, 2) {
		p.episodes = append(p.episodes, d.episode(p.origin))
	}
	return p
}

func (d dice) episode(o origin) (e episode) {
	var touched []int
	for range pick(d, 1, 1, 1, 1, 2, 2, 3) {
		s := d.operatorError(o)
		if slices.ContainsFunc(e.operatorErrors, func(earlier operatorError) bool { return earlier.row == s.row }) {
			continue
		}
		e.operatorErrors = append(e.operatorErrors, s)
		touched = append(touched, s.members...)
	}
	othersStay := d.oneIn(3)
	for _, i := range d.Perm(size) {
		m := move{member: i, writes: d.oneIn(2), pauses: d.oneIn(4), compacts: d.oneIn(6)}
		switch {
		case slices.Contains(touched, i):
			m.absence = pick(d, killed, stopped)
		case othersStay:
			continue
		default:
			m.absence = pick(d, stays, killed, stopped, frozen, cutOff)
		}
		if m.absence != stays {
			e.leaving = append(e.leaving, m)
		}
	}
	e.returns = d.returns(e.leaving, touched)
	return e
}

// returns draws any order. Half of the time, the members of the slips come first, and get time to form a cluster.
func (d dice) returns(leaving []move, touched []int) []move {
	var early, late []move
	othersLate := d.oneIn(2)
	for _, i := range d.Perm(len(leaving)) {
		m := leaving[i]
		m.writes = !d.oneIn(3)
		m.pauses = d.oneIn(2)
		m.compacts = d.oneIn(6)
		if othersLate && !slices.Contains(touched, m.member) {
			late = append(late, m)
		} else {
			early = append(early, m)
		}
	}
	if len(late) > 0 {
		last := &early[len(early)-1]
		last.pauses = true
		last.burst = pick(d, 0, 0, 0, shortBurst, shortBurst, shortBurst, shortBurst, longBurst)
		last.compacts = last.compacts || d.oneIn(3) // the late members' revision can then no longer be compared
	}
	return append(early, late...)
}

func (d dice) operatorError(o origin) operatorError {
	var rows []*row
	for i := range table {
		if table[i].origins == nil || slices.Contains(table[i].origins, o) {
			rows = append(rows, slices.Repeat([]*row{&table[i]}, table[i].weight)...)
		}
	}
	chosen := pick(d, rows...)
	s := chosen.draw(d)
	s.row = chosen
	return s
}

// has reports whether any slip of the plan meets a condition.
func (p plan) has(condition func(operatorError) bool) bool {
	return slices.ContainsFunc(p.episodes, func(e episode) bool {
		return slices.ContainsFunc(e.operatorErrors,
			condition)
	})
}

func (p plan) String() string {
	lines := []string{fmt.Sprintf("seed %d: %s, auto %t, supervised %t", p.seed, p.origin, p.auto, p.supervised)}
	if p.recovery != nil {
		lines = append(lines, "recovery: "+strings.ToUpper(p.recovery.name))
	}
	for i, e := range p.episodes {
		var steps []string
		for _, m := range e.leaving {
			steps = append(steps, m.describe(string(m.absence)))
		}
		for _, s := range e.operatorErrors {
			steps = append(steps, strings.ToUpper(s.name)+s.details())
		}
		for _, m := range e.returns {
			steps = append(steps, m.describe("returns"))
		}
		lines = append(lines, fmt.Sprintf("episode %d: %s", i+1, strings.Join(steps, "; ")))
	}
	return strings.Join(lines, "\n")
}

func (m move) describe(verb string) string {
	text := memberName(m.member) + " " + verb
	if m.writes {
		text += ", writes"
	}
	if m.pauses {
		text += ", a pause"
	}
	if m.burst > 0 {
		text += fmt.Sprintf(", a burst of %d", m.burst)
	}
	if m.compacts {
		text += ", a compaction"
	}
	return text
}

func memberName(i int) string { return fmt.Sprint("m", i+1) }

func TestPlans_DrawEveryOperatorErrorWithinOneHundredSeeds(t *testing.T) {
	for i := range table {
		found := false
		for seed := range uint64(100) {
			found = found || newPlan(seed).has(func(s operatorError) bool { return s.row == &table[i] })
		}
		if !found {
			t.Errorf("no plan has %q", table[i].name)
		}
	}
}
