package archiveactor

import (
	"errors"
	"fmt"
	"time"

	"troupe/cmd/internal/backup/archive"
	"troupe/proto/archivehealth"
)

// upkeep is a series of jobs that checks a chain, takes a base if one is due, and prunes.
type upkeep struct {
	// head, links and writing are from the round after which it began. head is nil only with pruneOnly.
	head    *archive.Header
	links   []link
	writing bool
	// pruneOnly is set while segments fail, without which no base can be completed.
	pruneOnly bool
	// requests is the last request for a base that it answers, or 0.
	requests uint64
	// checkedOld is set once it has got to the earlier chains.
	checkedOld bool

	// running is nil while a base waits for the chain.
	running job
	// abandoned is set when the member has left the chain or stops. The upkeep ends with its job, and has no result.
	abandoned bool

	// chain is nil until it has been listed. newest is then the base from which its end can be restored, or nil.
	chain  *archive.Tail
	newest *archive.Header
	// listed is when the last listing began. Taking a base may outdate it by hours.
	listed time.Time
	// base is set if the upkeep has tried to take one.
	base *newBase
	// err is the first failure.
	err error
}

func (c *core) beginUpkeep() {
	c.upkeep = &upkeep{head: c.last.head, links: c.search.links, writing: c.state == writing, pruneOnly: c.last.err != nil}
	if c.last.head == nil {
		c.checkOldChains()
		return
	}
	if c.requests.waiting() && c.hasOwnKeys(c.last.head) {
		c.upkeep.requests = c.requests.received
	}
	c.runUpkeep(checkChain{c.last.head})
}

func (c *core) runUpkeep(j job) {
	switch j.(type) {
	case checkChain, checkOldChains:
		c.upkeep.listed = c.now
	}
	c.upkeep.running = j
	c.emit(run{j})
}

// continueUpkeep takes the result of an upkeep's job.
func (c *core) continueUpkeep(m message) {
	u := c.upkeep
	u.running = nil
	if copied, ok := m.(databaseCopied); ok {
		u.base.holdsCopy = copied.err == nil
	}
	if u.abandoned {
		c.releaseCopy()
		c.upkeep = nil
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
		u.fail("prune", m.err)
		c.pruneOldChains(m.chains)
	}
}

// fail records the first failure.
func (u *upkeep) fail(step string, err error) {
	if u.err == nil && err != nil {
		u.err = fmt.Errorf("%s: %w", step, err)
	}
}

// abandonUpkeep cancels the upkeep. The next one waits for its job, so that blocked jobs cannot pile up.
func (c *core) abandonUpkeep(cause error) {
	u := c.upkeep
	if u == nil || u.abandoned {
		return
	}
	u.abandoned = true
	if u.running == nil {
		c.emit(disarm{chainTimer})
		c.upkeep = nil
		return
	}
	c.emit(cancel{u.running, cause})
	c.releaseCopy()
}

// onChainChecked judges the chain by the readers' rule: before a base, and again after one.
func (c *core) onChainChecked(m chainChecked) {
	u, s := c.upkeep, &c.schedule
	u.chain = nil
	if m.err != nil {
		if archive.Unusable(m.err) { // the next round leaves the chain, unless the head was only pruned
			s.base = nil
		}
		u.fail("check the chain", m.err)
		c.endUpkeep()
		return
	}
	if t := m.chain; t.Head == nil || t.Series != u.head.Series || t.Head.Segment.Number < u.head.Segment.Number {
		c.giveUpChain(fmt.Errorf("chain %s does not end with this member's segments", t.Name))
		return
	}
	u.chain, u.newest = m.chain, nil
	_, span, fault := archive.History{u.chain.Chain}.Latest()
	if fault == nil && (len(c.cfg.keys) > 0 || !u.chain.Encrypted) &&
		c.seen[span.Bases[0].Checksum].content.damage == nil {
		u.newest = span.Bases[0]
	}
	s.base, s.checked = u.newest, u.listed
	switch {
	case u.base != nil:
		c.verifyBase(fault)
	case c.takesBase():
		if u.newest == nil && len(u.chain.Faults) > 0 {
			c.emit(note{kind: noteDamaged, err: errors.Join(u.chain.Faults...)})
		}
		c.publish()
		c.beginBase()
	default:
		c.publish()
		c.prune()
	}
}

// giveUpChain ends the upkeep, and makes the next round leave a chain that no base can make restorable.
func (c *core) giveUpChain(err error) {
	err = blame(archivehealth.Lost, err)
	c.upkeep.fail("check the chain", err)
	c.schedule.base, c.chain.damage = nil, err
	c.endUpkeep()
}
