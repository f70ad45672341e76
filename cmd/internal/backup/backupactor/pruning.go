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

// baseAge returns a lower bound for the age of a base backup. elapsed is the chain's current elapsed time, which is for
// how long writers have been running in that chain.
//
// The age does not depend on the wall clock, because a clock that jumped a month ahead would expire all base backups
// but the newest. It is the greater of two monotonic durations, neither of which can be too high:
//
//   - the time since this process first saw the base backup;
//   - the growth of the chain's elapsed time since the base backup was completed.
//
// For example, a base backup from hour 10 of a chain that is now at hour 34 counts as 24 hours old, even if the cluster
// was also down for a week in between.
func (c *core) baseAge(base *continuous.Header, elapsed time.Duration) time.Duration {
	age := c.seen.age(base.Checksum, c.now)
	if at, known := base.Base.Elapsed(); known {
		age = max(age, elapsed-at)
	}
	return age
}

// baseAges returns a lower bound for the age of each base backup in t.Bases. No base backup gets a lower age than a
// later one.
//
// Each base backup records the chain's elapsed time, which is how long members have been writing the chain. Those
// records can decrease. A member that joins an idle chain resumes the count from the chain's last segment, which may be
// much older than the chain's last base backup. So each base backup is aged by the highest elapsed time that it or an
// earlier base backup has recorded.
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

// planPruning selects the objects of a chain to delete. It keeps the newest base backup that is older than the
// retention and not known to be corrupt, and everything after that base backup. It also selects the parts of abandoned
// base backups. While a corrupt base backup forces the plan to keep older objects, the maintenance pass fails.
func (c *core) planPruning(t *continuous.Tail, elapsed time.Duration) continuous.Pruning {
	var old int
	var damage error
	// Ages are computed as of the listing, and not as of now. A base backup that was completed after the listing may
	// need earlier segments than a listed base backup does.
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
		// Here the wall clock may shorten the wait. Unfinished parts hold no restore point, and frequent restarts,
		// which reset c.seen, must not keep them forever.
		still := c.seen.age(continuous.PartName(t.Name, id, uint64(t.Unfinished[id])), c.now) - outdated
		own, isOwn := c.seen[unanswered+id]
		if still >= abandonedAfter || isOwn && c.maintenance.listed.Sub(own.first) >= lateArrivalMax ||
			still >= 2*snapshotactor.StallTimeout && c.now.Add(c.wallOffset).Sub(continuous.BaseBegan(id)) >= abandonedAfter {
			plan.Bases = append(plan.Bases, id)
		}
	}
	return plan
}

// prune starts the pruning step of a maintenance pass. The current chain is normally pruned only by its writer. Another
// member prunes it too if its last round (one cycle of uploading or following segments) failed, or if it has attempted
// a base backup, because the object store may be full. Every member then prunes the earlier chains that it wrote or
// followed.
func (c *core) prune() {
	if pass := c.maintenance; pass.chain != nil && (pass.writing || pass.pruneOnly || pass.base != nil) {
		c.runPruning(c.planPruning(pass.chain, c.elapsedIn(pass.chain)))
	} else {
		c.checkOldChains()
	}
}

// runPruning starts the job that executes the plans. Before the job deletes older base backups, it reads the whole base
// backup that replaces them, because listings and headers do not reveal corrupt content. The results in c.seen are
// passed along, so that each base backup is read only once.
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
		if content.damage != nil && c.maintenance.pruneOnly { // endMaintenance does not log such a pass's failure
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

// checkOldChains starts the last step of a maintenance pass, which lists and prunes the chains that this member has
// left. Standbys do this too. The pass ends at once if there is no such chain, or if the retention is unlimited.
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

// pruneOldChains prunes the chains that the member has left. Each of them keeps its newest base backup until the whole
// chain expires.
//
// An old chain may be the only usable backup. Also, its last restore point may have been the cluster's current state
// until long after it was written. So an old chain expires only if the current chain can be restored, and has contained
// later entries for the whole retention. For example, the retention is one day, chain 1 ends on Monday, and chain 2
// begins on Friday. Chain 1 is then kept until Saturday.
func (c *core) pruneOldChains(chains []*continuous.Tail) {
	pass := c.maintenance
	var plans []continuous.Pruning
	for _, t := range chains {
		if t.Last() == nil || !slices.Contains(pass.joined, chainRef{t.Name, t.Series}) {
			continue
		}
		switch {
		case c.recordedRetention != 0:
		case t.Head != nil:
			// A member that began a new chain right after its start has read no segment with a recorded retention, so
			// it takes the record from the old chain.
			c.noteRetention(t.Head)
		case slices.ContainsFunc(c.retentions(), func(r Retention) bool { return r.Default }):
			continue // do not prune: the chain's lost segments may have recorded a longer retention than the default
		}
		end := t.End()
		if pass.chain != nil && c.readable(pass.newest, pass.head) && pass.head.Segment.Last > end.Index &&
			c.expired(max(c.laterBaseAge(end.Index), c.seen.age(fmt.Sprint("after ", end), c.now)), c.now) {
			c.emit(note{kind: noteChainExpired, chain: t.Name})
			plans = append(plans, continuous.Pruning{Chain: t.Name, Proof: t.Last(), All: true, End: end,
				Successor: pass.newest})
			continue
		}
		// Another member may still be appending to the old chain. Ages are measured by the chain's elapsed time, which is how
		// long members have been writing it. So add to that only the time for which this member has seen no change in the
		// chain's last object and elapsed time.
		still := c.seen.age(t.Last().Checksum+t.Elapsed().String(), c.now)
		plans = append(plans, c.planPruning(t, t.Elapsed()+still))
	}
	if len(plans) == 0 {
		c.endMaintenance()
		return
	}
	c.runPruning(plans...)
}

// laterBaseAge finds the current chain's oldest base backup whose index is greater than last, and returns a lower bound
// for its age. last is the index at which an old chain ends. The result is 0 if there is no such base backup.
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

// elapsedIn returns the elapsed time of the member's current chain, which is how long members have been writing it. t
// describes that chain. If the listed objects record a higher elapsed time than the member's own count, it first
// advances that count. The member's count can be lower because it restarts from zero after segments of version 0.2,
// which record no elapsed time.
func (c *core) elapsedIn(t *continuous.Tail) time.Duration {
	if ahead := t.Elapsed() - c.elapsed(); ahead > 0 {
		c.headClock.zero = c.headClock.zero.Add(-ahead)
	}
	return c.elapsed()
}
