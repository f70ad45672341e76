package caretaker

import (
	"math"
	"slices"
	"testing"
	"time"

	"troupe/storeactor/internal/dbfile"
)

const gib = int64(1) << 30

// plannerRig is a sole member with a file of 10 GiB, whose defragmentations end at once.
type plannerRig struct {
	*defragPlanner
	facts    defragFacts
	now      time.Duration
	diskFree int64
	failing  bool
	starts   []time.Duration
	noDisk   []time.Duration
}

func newPlannerRig() *plannerRig {
	r := &plannerRig{diskFree: math.MaxInt64}
	r.facts = defragFacts{total: 10 * gib, used: 10 * gib, members: 1, diskFree: func() int64 { return r.diskFree }}
	r.defragPlanner = newDefragPlanner(40, 16*gib, &r.facts)
	return r
}

// cycle compacts, and lets the use rise from low to high over a time.
func (r *plannerRig) cycle(length time.Duration, low, high int64) {
	r.facts.compacted++
	seconds := int64(length / time.Second)
	for i := range seconds {
		r.now += time.Second
		r.facts.used = low + (high-low)*i/seconds
		r.facts.total = max(r.facts.total, r.facts.used)
		switch r.nextStep(r.now, &r.facts) {
		case defragStart:
			r.starts = append(r.starts, r.now.Truncate(time.Minute))
			if r.finished(r.now, !r.failing); !r.failing {
				r.facts.total = r.facts.used
			}
		case defragNoDisk:
			r.noDisk = append(r.noDisk, r.now.Truncate(time.Minute))
		default:
		}
	}
}

func (r *plannerRig) cycles(n int, length time.Duration, low, high int64) {
	for range n {
		r.cycle(length, low, high)
	}
}

func TestDefragPlanner_When(t *testing.T) {
	const kubernetes = 5 * time.Minute
	for name, c := range map[string]struct {
		play           func(*plannerRig)
		starts, noDisk []time.Duration // minutes
	}{
		"a sawtooth never": {play: func(r *plannerRig) { r.cycles(100, kubernetes, gib, 10*gib) }},
		"nor a daily one":  {play: func(r *plannerRig) { r.cycles(5, 24*time.Hour, gib, 10*gib) }},
		"nor one that is high every third cycle": {play: func(r *plannerRig) {
			for range 10 {
				r.cycle(kubernetes, gib, 10*gib)
				r.cycles(2, kubernetes, gib, gib)
			}
		}},
		"nor a burst of compactions": {play: func(r *plannerRig) {
			r.cycles(5, kubernetes, gib, 10*gib)
			r.cycles(50, time.Second, gib, gib)
		}},
		"not below the percentage": {play: func(r *plannerRig) { r.cycles(10, kubernetes, gib, 6*gib+gib/10) }},
		"not for a few bytes": {play: func(r *plannerRig) {
			r.facts.total = defragBytesMin
			r.cycles(10, kubernetes, 1<<20, 1<<20)
		}},
		"once, three cycles after the load fell": {starts: []time.Duration{40}, play: func(r *plannerRig) {
			r.cycles(5, kubernetes, 5*gib, 10*gib)
			r.cycles(50, kubernetes, gib, 5*gib)
		}},
		"after a single compaction, in days": {starts: []time.Duration{75 * 60}, play: func(r *plannerRig) {
			r.cycle(100*time.Hour, gib, gib)
		}},
		"under NOSPACE as soon as the compaction is done": {starts: []time.Duration{10}, play: func(r *plannerRig) {
			r.facts.noSpace = true
			r.cycle(kubernetes, 10*gib, 10*gib)
			r.facts.settling = true
			r.cycle(kubernetes, 8*gib, 8*gib)
			r.facts.settling = false
			r.cycle(time.Hour, 8*gib, 8*gib)
		}},
		"ever more rarely while it fails": {
			starts: []time.Duration{0, 1, 3, 7, 15, 31, 63, 123, 183},
			play: func(r *plannerRig) {
				r.facts.noSpace, r.failing = true, true
				r.cycle(4*time.Hour, gib, gib)
			}},
		"only when the disk has space": {
			noDisk: []time.Duration{0, 1, 3}, starts: []time.Duration{7},
			play: func(r *plannerRig) {
				r.facts.noSpace, r.diskFree = true, 5*gib+dbfile.HeadroomBytes-1
				r.cycle(kubernetes, 4*gib, 4*gib)
				r.diskFree++
				r.cycle(time.Hour, 4*gib, 4*gib)
			}},
	} {
		r := newPlannerRig()
		c.play(r)
		inMinutes := func(got, want time.Duration) bool { return got == want*time.Minute }
		if !slices.EqualFunc(r.starts, c.starts, inMinutes) || !slices.EqualFunc(r.noDisk, c.noDisk, inMinutes) {
			t.Errorf("%s: started at %v, want %d; lacked disk at %v, want %d", name, r.starts, c.starts, r.noDisk, c.noDisk)
		}
	}
}

func TestDefragPlanner_AClaimWinsOnlyAloneAndInTime(t *testing.T) {
	for name, c := range map[string]struct {
		notices uint64
		took    time.Duration
		want    defragStep
	}{
		"alone":        {1, time.Second, defragStart},
		"with a rival": {2, time.Second, defragNothing},
		"late":         {1, defragQuiet, defragNothing},
	} {
		r := newPlannerRig()
		r.facts.members, r.facts.noSpace, r.facts.used = 3, true, gib
		if early, due := r.nextStep(defragQuiet-1, &r.facts), r.nextStep(defragQuiet, &r.facts); early != defragNothing ||
			due != defragClaim {
			t.Fatalf("steps %d and %d around the end of the quiet time", early, due)
		}
		r.facts.notices = c.notices
		r.claimed(defragQuiet+c.took, true)
		if got := r.nextStep(defragQuiet+c.took, &r.facts); got != c.want {
			t.Errorf("%s: step %d, want %d", name, got, c.want)
		}
	}
}
