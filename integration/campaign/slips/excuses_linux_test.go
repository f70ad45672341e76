//go:build long

package slips

import (
	"os"
	"slices"
	"testing"
	"time"

	"troupe/integration/internal/excuse"
)

var excuses excuse.List

// The cluster may go back once.
var (
	majorityRestored = excuses.Add("a majority has lost its data, and one of it was restored from a file")
	majorityPutBack  = excuses.Add(
		"a majority has lost its data, and one of it was put back in time or has a history that was given up")
	majorityWiped = excuses.Add("a majority is wiped while no member that holds the data can be reached")
	forgetfulVote = excuses.Add(
		"a member that has lost its data makes a quorum with one that is behind, while the third is away")
)

// One member may serve a history of its own.
var (
	founderAlone = excuses.Add(
		"a founder first starts without the grown cluster's data while no leader of that cluster can reach it")
	forcedAlone = excuses.Add(
		"--force-new-cluster is set while the other voters do not serve, or on a volume that was never forced")
)

// apartGrace is how long a sole voter may go on beside a cluster with its ID that can reach it.
const apartGrace = 4 * time.Second

func TestExcuses_QuoteTheirLimits(t *testing.T) {
	must(t, excuses.CheckQuotes(os.DirFS("../../..")))
}

// allowLoss tells the checker what the slips of an episode may have cost. It runs before any member returns.
func (r *round) allowLoss() {
	var losses []loss
	since := r.calls.Elapsed()
	for _, m := range r.members {
		if m.volume.loss != nothingLost {
			losses = append(losses, m.volume.loss)
			since = min(since, m.volume.completeUntil)
		}
	}
	present := len(r.filter(func(m *member) bool { return m.sound() && m.reachable() }))
	switch {
	case len(losses) == 0, present >= majority:
		return
	case len(losses) < majority:
		r.calls.AllowLoss(forgetfulVote, r.agreedAt)
		return
	case slices.Contains(losses, restored):
		r.calls.AllowLoss(majorityRestored, since)
	case slices.Contains(losses, putBack):
		r.calls.AllowLoss(majorityPutBack, since)
	case present == 0:
		r.calls.AllowLoss(majorityWiped, since)
	default:
		return // the wiped members can ask the one that has the data
	}
	r.mayHaveGoneBack = true
}

// allowApart tells the checker if a member that runs, or is about to, cannot know that it is not the only voter.
func (r *round) allowApart(m *member) {
	watched := !m.cut && !r.forcedOut && !slices.ContainsFunc(r.others(m), func(other *member) bool {
		return !other.sound() || !other.reachable()
	})
	switch {
	case m.endApart != nil:
	case m.force && (!watched || !m.volume.forced):
		m.endApart = r.calls.AllowApart(forcedAlone, m.name)
		r.forcedOut = true
	case m.volume.alone && !watched && !m.volume.refused:
		m.endApart = r.calls.AllowApart(founderAlone, m.name)
	}
}

// limitApart ends a member's allowance once it has exited, or has had apartGrace to meet a rival.
func (r *round) limitApart(m *member) {
	switch {
	case m.endApart == nil:
	case m.Running() && !r.hasRival(m):
		m.rivalSince = time.Time{}
	case m.Running() && m.rivalSince.IsZero():
		m.rivalSince = time.Now()
	case !m.Running() || time.Since(m.rivalSince) > apartGrace:
		m.endApart()
		m.endApart = nil
		m.rivalSince = time.Time{}
	}
}

// hasRival reports whether the other members serve under the cluster ID of m, and can reach it.
func (r *round) hasRival(m *member) bool {
	return m.reachable() && !m.volume.misplaced && !slices.ContainsFunc(r.others(m), func(other *member) bool {
		return !other.reachable() || other.volume.misplaced || !other.client.serves() ||
			other.client.cluster.Load() != m.client.cluster.Load()
	})
}
