package clustersim

import (
	"testing"
	"time"
)

const cutsSeldomKeep invariant = "short cuts of the leaders keep a dead lease in few runs"

// One run in eight keeps the lease. Every second one does if a leader forgets its patience when it steps down.
const shortCutRuns, keptLeasesMax = 60, 16

func TestShortCuts(t *testing.T) {
	percents := []time.Duration{105, 120}
	kept := 0
	for i := range uint64(shortCutRuns) {
		seed, percent := *firstSeed+i/2, percents[i%2]
		w := simulateSilencesOf(t, seed, none, percent, true)
		if w.failure != nil {
			t.Errorf("seed %d with cuts of %d%%: %v", seed, percent, w.failure)
		}
		kept += w.count[recurringCuts.event]
	}
	t.Logf("%d of %d runs have kept the dead lease", kept, shortCutRuns)
	if kept > keptLeasesMax {
		t.Errorf("%q violated: that is more than %d", cutsSeldomKeep, keptLeasesMax)
	}
}
