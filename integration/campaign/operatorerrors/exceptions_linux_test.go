//go:build long

package operatorerrors

import (
	"os"
	"slices"
	"testing"
	"time"

	"troupe/integration/internal/exception"
)

var exceptions exception.List

// The cluster may go back once.
var (
	majorityRestored = exceptions.AddLimit("a majority has lost its data, and one of it was restored from a file",
		"both were restored from a backup, or one was restored and the other is empty")
	majorityPutBack = exceptions.AddLimit(
		"a majority has lost its data, and one of it was put back in time or has a history that was given up",
		"both run on old copies of their volumes, or one does and the other is empty")
	majorityWiped = exceptions.AddLimit(
		"a majority is wiped, and one of it starts while no member with data can be reached",
		"start without their volumes while m3 is down")
	forgetfulVote = exceptions.AddLimit(
		"a member with older data makes a quorum with one that is behind, while the third is away",
		"While m3 is down, m1 starts on an old copy of its volume, and elects m2, which is behind")
	emptyVote = exceptions.AddLimit("a wiped member restarts before it has met a peer, and elects one that is behind",
		"with an empty volume if it starts twice with `--initial-cluster-state=new` before it reaches a peer")
)

// outvoted excuses an exit.
var outvoted = exceptions.AddLimit(
	"a sound member exits, because one that has lost its data has elected one that was behind",
	"Only m3 still has them, and m3 may exit when it returns")

// One member may serve a history of its own.
var (
	initialMemberAlone = exceptions.AddLimit(
		"a founder first starts without the grown cluster's data while no leader of that cluster can reach it",
		"for as long as the real leader cannot reach it")
	forcedAlone = exceptions.AddLimit(
		"--force-new-cluster is set while the other voters do not serve under their old IDs, or on a changed volume",
		"m1 starts with a leftover `--force-new-cluster` while no majority of the voters responds")
)

// startTime is how long a member may need to answer its peers.
const startTime = 2 * time.Second

// apartGrace is how long a sole voter may go on beside a cluster with its ID that can reach it.
const apartGrace = 4 * time.Second

func TestExceptions_QuoteTheirLimits(t *testing.T) {
	must(t, exceptions.CheckQuotes(os.DirFS("../../..")))
}

// allowLoss tells the checker what the slips of an episode may have cost. It runs before any member returns.
func (r *round) allowLoss(e episode) {
	lossy := r.filter(func(m *member) bool { return m.volume.loss != nothingLost })
	var losses []loss
	since := r.calls.Elapsed()
	for _, m := range lossy {
		losses = append(losses, m.volume.loss)
		if m.volume.loss != wiped {
			since = min(since, m.volume.completeUntil)
		}
	}
	present := len(r.filter(func(m *member) bool { return m.sound() && m.reachable() }))
	switch {
	case len(lossy) == 0, present >= majority:
		return
	case len(lossy) < majority:
		r.forgotAt = time.Now()
		if losses[0] != wiped {
			r.calls.AllowLoss(forgetfulVote, r.agreedAt)
		}
		if slices.ContainsFunc(e.leaving, func(m move) bool { return m.writes || m.pauses || m.compacts }) {
			r.forgetful = lossy[0]
		}
		return
	case slices.Contains(losses, restored):
		r.calls.AllowLoss(majorityRestored, since)
	case slices.Contains(losses, putBack):
		r.calls.AllowLoss(majorityPutBack, since)
	default:
		return // see allowBootstrap
	}
	r.mayHaveGoneBack = true
}

// allowBootstrap tells the checker if a member that is about to start cannot know that the cluster has ever had data.
func (r *round) allowBootstrap(m *member) {
	empty := r.filter(func(m *member) bool { return m.volume.loss == wiped })
	canAsk := slices.ContainsFunc(r.others(m), func(other *member) bool {
		return other.volume.loss != wiped && !other.volume.misplaced && !other.volume.alone && !other.force &&
			other.reachable() && time.Since(other.backAt) > startTime
	})
	switch {
	case m.volume.loss != wiped || canAsk:
	case len(empty) >= majority:
		r.calls.AllowLoss(majorityWiped, 0)
		r.mayHaveGoneBack = true
	case m.hasDatabase() && !m.volume.refused:
		r.calls.AllowLoss(emptyVote, r.agreedAt)
	}
}

// allowOutvoted reports whether a sound member may have exited because of forgetfulVote or emptyVote: the member that
// has lost its data has served since. The sound one then no longer counts as sound.
func (r *round) allowOutvoted(m *member) bool {
	if r.forgetful == nil {
		return false
	}
	for began := time.Now(); time.Since(began) < electionTime; time.Sleep(retryPause) {
		if r.forgetful.client.readSince(r.forgotAt) {
			r.exceptionsUsed.Add(outvoted, 1)
			m.volume.loss = putBack
			return true
		}
	}
	return false
}

// allowApart tells the checker if a member that runs, or is about to, cannot know that it is not the only voter.
func (r *round) allowApart(m *member) {
	watched := !m.cut && !r.forcedOut && !slices.ContainsFunc(r.others(m), func(other *member) bool {
		// Under other IDs, a member that has data must have run in their cluster to know that it belongs there.
		stranger := other.volume.renamed && (m.force || m.volume.loss != wiped && !m.client.hasServedBeside(other.client))
		// Nor do other IDs stop a member that has taken writes.
		stranger = stranger || m.volume.loss == putBack && !m.force &&
			(other.volume.renamed || m.client.cluster.Load() != other.client.cluster.Load())
		return stranger || !other.sound() || !other.reachable() || !other.client.readSince(other.backAt)
	})
	switch {
	case m.endApart != nil:
	case m.force && (!watched || !m.volume.forced && (m.volume.loss != nothingLost || m.volume.misplaced)):
		m.endApart = r.calls.AllowApart(forcedAlone, m.name)
		r.forcedOut = true
	case m.volume.alone && !watched && (!m.volume.refused || m.volume.restoredAlone):
		// A restored member must start again once the operator has stopped the old members.
		m.endApart = r.calls.AllowApart(initialMemberAlone, m.name)
	}
}

// limitApart ends a member's allowance once it has exited, or has had apartGrace to meet a rival.
func (r *round) limitApart(m *member) {
	switch {
	case m.endApart == nil:
	case m.Running() && !r.hasOtherCluster(m):
		m.otherClusterSince = time.Time{}
	case m.Running() && m.otherClusterSince.IsZero():
		m.otherClusterSince = time.Now()
	case !m.Running() || time.Since(m.otherClusterSince) > apartGrace:
		m.endApart()
		m.endApart = nil
		m.otherClusterSince = time.Time{}
	}
}

// adoptForced runs when a member has exited because --force-new-cluster has removed it. The forced member's history is
// the cluster's from now on, so the removed member must not serve again after a restart.
func (r *round) adoptForced() {
	for _, m := range r.filter(func(m *member) bool { return m.force && m.endApart != nil && m.reachable() }) {
		since := r.agreedAt
		if m.volume.loss != nothingLost || m.volume.misplaced {
			since = m.volume.completeUntil
		}
		r.calls.AllowLoss(forcedAlone, since)
		m.endApart()
		m.endApart = nil
		m.otherClusterSince = time.Time{}
	}
}

// hasOtherCluster reports whether the other members can reach m, and serve under a cluster ID that must stop it: its
// own, or one that it has had, if this process has founded its cluster.
func (r *round) hasOtherCluster(m *member) bool {
	return m.reachable() && !m.volume.misplaced && !slices.ContainsFunc(r.others(m), func(other *member) bool {
		return !other.reachable() || other.volume.misplaced || !other.client.serves() ||
			!m.client.hasServedBeside(other.client) ||
			!m.startedEmpty && m.client.cluster.Load() != other.client.cluster.Load()
	})
}
