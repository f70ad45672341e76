package backupactor

import (
	"errors"
	"fmt"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto/backuphealth"
)

// maintenance is a series of jobs that checks a chain, takes a base if one is due, and prunes.
type maintenance struct {
	// head, joined and writing are from the round after which it began. head is nil only with pruneOnly.
	head    *continuous.Header
	joined  []chainRef
	writing bool
	// pruneOnly is set while segments fail, without which no base can be completed.
	pruneOnly bool
	// requests is the last request for a base that it answers, or 0.
	requests uint64
	// checkedOld is set once it has got to the earlier chains.
	checkedOld bool

	// running is nil while a base waits for the chain.
	running job
	// abandoned is set when the member has left the chain or stops. The maintenance pass ends with its job, and has no
	// result.
	abandoned bool

	// chain is nil until it has been listed. newest is then the base from which its end can be restored, or nil.
	chain  *continuous.Tail
	newest *continuous.Header
	// listed is when the last listing began. Taking a base may outdate it by hours.
	listed time.Time
	// base is set if the maintenance pass has tried to take one.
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

// continueMaintenance takes the result of a maintenance pass's job.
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

// abandonMaintenance cancels the maintenance pass. The next one waits for its job, so that blocked jobs cannot pile up.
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

// onChainChecked judges the chain by the readers' rule: before a base, and again after one.
func (c *core) onChainChecked(m chainChecked) {
	pass, s := c.maintenance, &c.schedule
	pass.chain = nil
	if m.err != nil {
		if continuous.Unusable(m.err) { // the next round leaves the chain, unless the head was only pruned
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

// giveUpChain ends the maintenance pass, and makes the next round leave a chain that no base can make restorable.
func (c *core) giveUpChain(err error) {
	err = withCause(backuphealth.Lost, err)
	c.maintenance.fail("check the chain", err)
	c.schedule.base, c.chain.damage = nil, err
	c.endMaintenance()
}
