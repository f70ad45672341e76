package backupactor

import (
	"errors"
	"fmt"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto/backuphealth"
)

// maintenance is the state of one maintenance pass: a sequence of jobs that checks the member's chain, takes a base
// backup if one is due, and prunes expired objects.
type maintenance struct {
	// head, joined and writing record the member's state when the pass began: the last segment of its chain, the chains
	// that it had joined, and whether it was the writer. head is updated when the pass completes a base backup. It can be
	// nil only if pruneOnly is set.
	head    *continuous.Header
	joined  []chainRef
	writing bool
	// pruneOnly is set if the last round failed. The pass then takes no base backup, because a base backup cannot be
	// completed while segments cannot be stored.
	pruneOnly bool
	// requests is the number of the last Client.TakeBase call that this pass responds to, or 0 if it responds to none.
	requests uint64
	// checkedOld is set once the pass has reached its last step, which prunes the chains that the member has left.
	checkedOld bool

	// running is the pass's current job. It is nil while a base backup waits for the chain's segments to reach its
	// index.
	running job
	// abandoned is set when this maintenance pass is cancelled, because the member has left its backup chain, changes its
	// encryption keys or stops. The pass then ends as soon as its running job does, and reports no result.
	abandoned bool

	// chain describes the end of the member's chain, and is nil until the pass has listed the chain. newest is the base
	// backup from which the end of the chain can be restored, or nil.
	chain  *continuous.Tail
	newest *continuous.Header
	// listed is when the pass began its last listing of the object store. If the pass takes a base backup, that listing
	// can be hours old afterwards.
	listed time.Time
	// base is set if the pass has started a base backup, whether or not that has succeeded.
	base *newBase
	// err is the first failure.
	err error
}

func (c *core) beginMaintenance() {
	c.maintenance = &maintenance{head: c.last.head, joined: c.search.joined, writing: c.state == writing,
		pruneOnly: c.last.err != nil}
	if c.last.head == nil {
		c.checkOldChains()
		return
	}
	if c.requests.waiting() && c.hasOwnKeys(c.last.head) {
		c.maintenance.requests = c.requests.received
	}
	c.runMaintenance(checkChain{c.last.head, c.chainsToList()})
}

func (c *core) runMaintenance(j job) {
	switch j.(type) {
	case checkChain, checkOldChains:
		c.maintenance.listed = c.now
	}
	c.maintenance.running = j
	c.emit(run{j})
}

// continueMaintenance handles the result of a maintenance pass's job.
func (c *core) continueMaintenance(m message) {
	pass := c.maintenance
	pass.running = nil
	if copied, ok := m.(databaseCopied); ok {
		pass.base.holdsCopy = copied.err == nil
	}
	if pass.abandoned {
		c.releaseCopy()
		c.maintenance = nil
		return
	}
	switch m := m.(type) {
	case chainChecked:
		c.onChainChecked(m)
	case databaseCopied:
		c.onCopied(m)
	case baseUploaded:
		c.onBaseUploaded(m)
	case baseDiscarded:
		c.prune()
	case pruned:
		c.onPruned(m)
	case oldChainsChecked:
		pass.fail("prune", m.err)
		c.pruneOldChains(m.chains)
	}
}

// fail records the first failure.
func (pass *maintenance) fail(step string, err error) {
	if pass.err == nil && err != nil {
		pass.err = fmt.Errorf("%s: %w", step, err)
	}
}

// abandonMaintenance cancels the current maintenance pass. The next pass cannot begin until the cancelled job has
// ended, so that blocked jobs cannot pile up.
func (c *core) abandonMaintenance(cause error) {
	pass := c.maintenance
	if pass == nil || pass.abandoned {
		return
	}
	pass.abandoned = true
	if pass.running == nil {
		c.emit(disarm{chainTimer})
		c.maintenance = nil
		return
	}
	c.emit(cancel{pass.running, cause})
	c.releaseCopy()
}

// onChainChecked handles the listing of the member's chain, which a maintenance pass (the periodic check, base backup
// and pruning) makes at its start and again after it has uploaded a base backup. It decides whether the chain is
// restorable by the same rule as a restore does (continuous.Timeline.Latest), and starts the pass's next step.
func (c *core) onChainChecked(m chainChecked) {
	pass, s := c.maintenance, &c.schedule
	pass.chain = nil
	if m.err != nil {
		if continuous.Unusable(m.err) {
			// The object store lacks the head. The next round will leave the chain, unless the head was only pruned.
			s.base = nil
		}
		s.disowned = errors.Is(m.err, continuous.ErrNotOwner)
		pass.fail("check the chain", m.err)
		c.endMaintenance()
		return
	}
	if t := m.chain; t.Head == nil || t.Series != pass.head.Series || t.Head.Segment.Number < pass.head.Segment.Number {
		c.giveUpChain(fmt.Errorf("chain %s does not end with this member's segments", t.Name))
		return
	}
	pass.chain, pass.newest = m.chain, nil
	_, span, fault := continuous.Timeline{pass.chain.Chain}.Latest()
	if fault == nil && (len(c.keys.ids) > 0 || !pass.chain.Encrypted) &&
		c.seen[span.Bases[0].Checksum].content.damage == nil {
		pass.newest = span.Bases[0]
	}
	s.base, s.checked = pass.newest, pass.listed
	c.noteLatest(m.latest)
	c.comparePast(m)
	switch {
	case pass.base != nil:
		c.verifyBase(fault)
	case c.takesBase():
		if pass.newest == nil && len(pass.chain.Faults) > 0 {
			c.emit(note{kind: noteDamaged, err: errors.Join(pass.chain.Faults...)})
		}
		c.publish()
		c.beginBase()
	default:
		c.publish()
		c.prune()
	}
}

// giveUpChain is called for a chain that no new base backup can make restorable. It ends the maintenance pass, and
// makes the next round leave the chain.
func (c *core) giveUpChain(err error) {
	err = withCause(backuphealth.Lost, err)
	c.maintenance.fail("check the chain", err)
	c.schedule.base, c.chain.damage = nil, err
	c.endMaintenance()
}
