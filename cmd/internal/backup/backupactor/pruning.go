package backupactor

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/proto"
)

// baseAge returns the least age of a base in a chain with this elapsed time.
//
// A wall clock that jumps a month ahead would expire all bases but the newest, so pruning uses two monotonic counts:
// for how long this process has seen the base, and how far the chain's elapsed time has grown since the base. Both can
// only be too low. For example, a base from hour 10 of a chain that is at hour 34 is 24 hours old, even if the cluster
// was down for a week in between.
func (c *core) baseAge(base *continuous.Header, elapsed time.Duration) time.Duration {
	age := c.seen.age(base.Checksum, c.now)
	if at, known := base.Base.Elapsed(); known {
		age = max(age, elapsed-at)
	}
	return age
}

// baseAges returns the least ages of a chain's bases. None is younger than one that follows it. A member that joins an
// idle chain counts on from its last segment, which may be long before its last base, so elapsed times can go back.
func (c *core) baseAges(t *continuous.Tail, elapsed time.Duration) []time.Duration {
	ages := make([]time.Duration, len(t.Bases))
	var highest time.Duration
	for i, base := range t.Bases {
		at, _ := base.Base.Elapsed()
		highest = max(highest, at)
		ages[i] = c.baseAge(base, elapsed-(highest-at))
	}
	for i := len(ages) - 2; i >= 0; i-- {
		ages[i] = max(ages[i], ages[i+1])
	}
	return ages
}

// planPruning keeps the last base that is older than the retention and not known to be damaged, and all that follows.
// The maintenance pass fails for as long as damage holds pruning back.
func (c *core) planPruning(t *continuous.Tail, elapsed time.Duration) continuous.Pruning {
	var old int
	var damage error
	// Ages count as of the listing. A base may have been completed since, and need earlier segments than a listed one.
	outdated := c.now.Sub(c.maintenance.listed)
	for i, age := range c.baseAges(t, elapsed) {
		if !c.expired(age, c.maintenance.listed) {
			break
		}
		damage = c.seen[t.Bases[i].Checksum].content.damage
		if damage == nil {
			old = i + 1
		}
	}
	if damage != nil {
		c.maintenance.fail("prune", damage)
	}
	plan := t.PlanPruning(old)
	for _, id := range slices.Sorted(maps.Keys(t.Unfinished)) {
		// The wall clock may shorten the wait, because these parts hold no moment, and restarts must not keep them.
		still := c.seen.age(continuous.PartName(t.Name, id, uint64(t.Unfinished[id])), c.now) - outdated
		own, isOwn := c.seen[unanswered+id]
		if still >= abandonedAfter || isOwn && c.maintenance.listed.Sub(own.first) >= lateArrivalMax ||
			still >= 2*snapshotactor.StallTimeout && c.now.Add(c.wallOffset).Sub(continuous.BaseBegan(id)) >= abandonedAfter {
			plan.Bases = append(plan.Bases, id)
		}
	}
	return plan
}

// prune lets the writer prune the chain, and any member whose segment or base has failed, since the store may be full.
func (c *core) prune() {
	if pass := c.maintenance; pass.chain != nil && (pass.writing || pass.pruneOnly || pass.base != nil) {
		c.runPruning(c.planPruning(pass.chain, c.elapsedIn(pass.chain)))
	} else {
		c.checkOldChains()
	}
}

// runPruning has each base read once before it takes the place of others, because listings and headers miss damage in
// it.
func (c *core) runPruning(plans ...continuous.Pruning) {
	j := prune{plans: plans, known: map[string]content{}, retention: c.retention()}
	for _, p := range plans {
		if base := p.Successor; base != nil {
			j.known[base.Checksum] = c.seen[base.Checksum].content
		}
	}
	c.runMaintenance(j)
}

func (c *core) onPruned(m pruned) {
	for _, base := range slices.Sorted(maps.Keys(m.known)) {
		content := m.known[base]
		if content.damage != nil && c.maintenance.pruneOnly { // whose failures are not logged
			c.emit(note{kind: noteMaintenanceFailed, err: content.damage})
		}
		c.seen.setContent(base, content)
	}
	c.maintenance.fail("prune", m.err)
	if c.maintenance.checkedOld {
		c.endMaintenance()
	} else {
		c.checkOldChains()
	}
}

// checkOldChains lets any member prune the chains that it was part of before.
func (c *core) checkOldChains() {
	pass := c.maintenance
	var old []string
	for _, l := range pass.joined {
		if pass.head == nil || l.chain != pass.head.Chain() {
			old = append(old, l.chain)
		}
	}
	pass.checkedOld = true
	if c.retention() == 0 || len(old) == 0 {
		c.endMaintenance()
		return
	}
	c.runMaintenance(checkOldChains{old})
}

// pruneOldChains prunes the chains that the member has left. Each keeps its newest base until the whole chain expires.
//
// An old chain may be the only backup, and its end may have been the cluster's state until long after it was written.
// So it expires only if the current chain can be restored, and has had later entries for the whole retention. For
// example, with a retention of a day, chain 1 ends on Monday and chain 2 begins on Friday: chain 1 stays until
// Saturday.
func (c *core) pruneOldChains(chains []*continuous.Tail) {
	pass := c.maintenance
	var plans []continuous.Pruning
	for _, t := range chains {
		if t.Last() == nil || !slices.Contains(pass.joined, chainRef{t.Name, t.Series}) {
			continue
		}
		switch {
		case c.recordedRetention != 0:
		case t.Head != nil: // a member that has begun a chain after its start has followed none
			c.noteRetention(t.Head)
		case slices.ContainsFunc(c.retentions(), func(r Retention) bool { return r.Default }):
			continue // the lost segments may have recorded a longer one
		}
		end := t.End()
		if pass.chain != nil && c.readable(pass.newest, pass.head) && pass.head.Segment.Last > end.Index &&
			c.expired(max(c.laterBaseAge(end.Index), c.seen.age(fmt.Sprint("after ", end), c.now)), c.now) {
			c.emit(note{kind: noteChainExpired, chain: t.Name})
			plans = append(plans, continuous.Pruning{Chain: t.Name, Proof: t.Last(), All: true, End: end,
				Successor: pass.newest})
			continue
		}
		// Another member may still add to the chain, so time counts from when it was first seen at this elapsed time.
		still := c.seen.age(t.Last().Checksum+t.Elapsed().String(), c.now)
		plans = append(plans, c.planPruning(t, t.Elapsed()+still))
	}
	if len(plans) == 0 {
		c.endMaintenance()
		return
	}
	c.runPruning(plans...)
}

// laterBaseAge returns the least age of the oldest base with entries after an earlier chain's last one, or 0.
func (c *core) laterBaseAge(last proto.Index) time.Duration {
	if t := c.maintenance.chain; t != nil {
		for i, baseAge := range c.baseAges(t, c.elapsedIn(t)) {
			if t.Bases[i].Base.At.Index > last {
				return baseAge
			}
		}
	}
	return 0
}

// elapsedIn returns the elapsed time of the member's chain. The store may be ahead of the member, whose count begins
// anew after segments of version 0.2.
func (c *core) elapsedIn(t *continuous.Tail) time.Duration {
	if ahead := t.Elapsed() - c.elapsed(); ahead > 0 {
		c.headClock.zero = c.headClock.zero.Add(-ahead)
	}
	return c.elapsed()
}
