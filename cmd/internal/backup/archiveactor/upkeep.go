package archiveactor

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"troupe/cmd/internal/backup/archive"
)

// upkeep is a series of jobs that checks a chain, takes a base if one is due, and prunes.
type upkeep struct {
	// head, links and writing are from the round after which it began.
	head    *archive.Header
	links   []link
	writing bool
	// pruneOnly is set while segments fail, without which no base can be completed.
	pruneOnly bool

	// running is nil while a base waits for the chain.
	running job
	// abandoned is set when the member has left the chain or stops. The upkeep ends with its job, and has no result.
	abandoned bool

	// chain is nil until it has been listed. newest is then the base from which its end can be restored, or nil.
	chain  *archive.Chain
	newest *archive.Header
	// base is set if the upkeep has tried to take one.
	base *newBase
	// err is the first failure.
	err error
}

func (c *core) beginUpkeep() {
	c.upkeep = &upkeep{head: c.last.head, links: c.search.links, writing: c.state == writing, pruneOnly: c.last.err != nil}
	c.runUpkeep(checkChain{c.last.head.Chain()})
}

func (c *core) runUpkeep(j job) {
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
		if u.fail("prune", m.err); m.err != nil {
			c.endUpkeep()
		} else {
			c.checkOldChains()
		}
	case oldChainsChecked:
		u.fail("prune", m.err)
		c.deleteExpired(m.chains)
	case chainsDeleted:
		u.fail("prune", m.err)
		c.endUpkeep()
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

func (c *core) onChainChecked(m chainChecked) {
	u := c.upkeep
	if m.err != nil {
		u.err = m.err
		c.endUpkeep()
		return
	}
	u.chain = m.chain
	if span := u.chain.Current(); span != nil && u.chain.Series == u.head.Series {
		u.newest = span.Bases[len(span.Bases)-1]
	}
	if !u.writing || u.pruneOnly || !c.baseDue(u.newest, u.head) {
		c.prune()
		return
	}
	if u.newest == nil && len(u.chain.Faults) > 0 {
		c.emit(note{kind: noteDamaged, err: errors.Join(u.chain.Faults...)})
	}
	c.beginBase()
}

// cutoff is the oldest moment that is kept, or zero if all are.
func (c *core) cutoff() time.Time {
	if c.cfg.Retention == 0 {
		return time.Time{}
	}
	return c.now.Add(-c.cfg.Retention)
}

// prune lets the writer prune the chain, also after a base has failed, whose cause may be a full store.
func (c *core) prune() {
	if u := c.upkeep; u.writing && u.chain.Series == u.head.Series {
		c.runUpkeep(prune{u.chain.PlanPruning(c.cutoff(), c.now)})
	} else {
		c.checkOldChains()
	}
}

// checkOldChains lets any member delete its earlier chains once the current one is restorable.
func (c *core) checkOldChains() {
	u := c.upkeep
	var old []string
	for _, l := range u.links {
		if l.chain != u.chain.Name {
			old = append(old, l.chain)
		}
	}
	if c.cutoff().IsZero() || u.newest == nil || len(old) == 0 {
		c.endUpkeep()
		return
	}
	c.runUpkeep(checkOldChains{old})
}

func (c *core) deleteExpired(chains []*archive.Chain) {
	var expired []*archive.Chain
	for _, chain := range chains {
		if slices.Contains(c.upkeep.links, link{chain.Name, chain.Series}) && endsBefore(chain, c.cutoff()) {
			c.emit(note{kind: noteChainExpired, chain: chain.Name})
			expired = append(expired, chain)
		}
	}
	if len(expired) == 0 {
		c.endUpkeep()
		return
	}
	c.runUpkeep(deleteChains{expired})
}

func endsBefore(chain *archive.Chain, cutoff time.Time) bool {
	return chain.Head != nil && chain.Head.Segment.End.Time.Before(cutoff) &&
		!slices.ContainsFunc(chain.Spans, func(s archive.Span) bool { return !s.To.Time.Before(cutoff) })
}
