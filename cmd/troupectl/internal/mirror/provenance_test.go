package mirror

import (
	"testing"

	"pgregory.net/rapid"
)

func TestRangesHoldWhatWasAddedAndNotTaken(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var ranges gaps
		var want [40]bool
		revisions := rapid.Int64Range(1, int64(len(want))-1)
		t.Repeat(map[string]func(*rapid.T){
			"with": func(t *rapid.T) {
				added := gap{revisions.Draw(t, "first"), revisions.Draw(t, "last")}
				ranges = ranges.with(added)
				for revision := added[0]; revision <= added[1]; revision++ {
					want[revision] = true
				}
			},
			"without": func(t *rapid.T) {
				revision := revisions.Draw(t, "revision")
				ranges = ranges.without(revision)
				want[revision] = false
			},
			"": func(t *rapid.T) {
				for revision, held := range want {
					if ranges.has(int64(revision)) != held || ranges.longest(2).has(int64(revision)) && !held {
						t.Fatalf("%v is wrong about %d", ranges, revision)
					}
				}
			},
		})
	})
}

// The watch cannot tell others' writes in gaps that the mirror has dropped.
func TestNoForgottenGapIsProven(t *testing.T) {
	h := historyFrom(1, nil)
	for i := range int64(2 * gapsMax) {
		h.wrote(3+2*i, nil)
	}
	h.pass(h.last)
	if h.proven.has(gapsMax) || !h.proven.has(h.last) || len(h.proven) > provenMax {
		t.Errorf("proven: %v", h.proven)
	}
}

func TestOnlyALogThatHasGrownWithTheRevisionRemovesTheDoubt(t *testing.T) {
	then := logPoint{Revision: 100, Index: 150}
	for name, c := range map[string]struct {
		then, now logPoint
		empty     bool
		want      sourceDoubt
	}{
		"no write":                   {then, then, false, doubtNone},
		"a revision for each entry":  {then, logPoint{200, 250}, false, doubtNone},
		"entries without a revision": {then, logPoint{200, 900}, false, doubtNone},
		"one revision too many":      {then, logPoint{201, 250}, false, doubtRestore},
		"a new log":                  {then, logPoint{120, 30}, false, doubtRestore},
		"a bump":                     {then, logPoint{5000, 200}, false, doubtRestore},
		"an empty source":            {then, logPoint{200, 900}, true, doubtEmpty},
		"Status is refused":          {then, logPoint{Revision: 200}, false, doubtUnknown},
		"Status was refused":         {logPoint{Revision: 100}, logPoint{200, 900}, false, doubtUnknown},
	} {
		if got := doubtAbout(c.then, c.now, c.empty); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestBeganNewLog(t *testing.T) {
	for name, c := range map[string]struct {
		then, now logPoint
		want      bool
	}{
		"restored":                {logPoint{12_004, 12_007}, logPoint{12_010, 12}, true},
		"a small one, restored":   {logPoint{40, 45}, logPoint{50, 14}, true},
		"a large one, restored":   {logPoint{1e9, 1e9}, logPoint{2e9, 1e9 - 2*logSlack}, true},
		"written to":              {logPoint{40, 45}, logPoint{50, 55}, false},
		"read at different times": {logPoint{9000, 9100}, logPoint{9000, 9005}, false},
		"a member that is behind": {logPoint{40, 45}, logPoint{3, 5}, false},
		"Status is refused now":   {logPoint{40, 45}, logPoint{Revision: 50}, false},
		"Status was refused":      {logPoint{Revision: 40}, logPoint{50, 14}, false},
	} {
		if got := beganNewLog(c.then, c.now); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
