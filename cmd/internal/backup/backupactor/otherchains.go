package backupactor

import (
	"cmp"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

// otherChains is what a member knows of the other chains with its cluster's ID.
//
// In a store without conditional writes, m1 and m2 each write a series of their own, which a reader cannot tell from
// two clusters with the same ID. So if m1 finds the end of m2's series in its own WAL, it names that series in
// continuous.Origin.SameTimeline.
//
// A member checks soon after it has joined its chain, and then ever more rarely. The check is part of a round, because
// only one job can read the WAL.
type otherChains struct {
	next  time.Time
	pause time.Duration
	// unchecked are the heads that this round has yet to compare with the WAL. The first is being compared.
	unchecked []*continuous.Header
	// sameTimeline says of other series whether their ends are in this member's history.
	sameTimeline map[string]bool
	// chains has their names, separated by spaces so that a status stays comparable. They are only reported.
	chains string
}

func (c *core) otherChainsDue() bool {
	return c.chain.head != nil && c.chain.pending == nil && !c.round.final && !c.now.Before(c.otherChains.next)
}

func (c *core) scheduleOtherChains(pause time.Duration) {
	c.otherChains.pause = min(pause, otherChainsPauseMax)
	c.otherChains.next = c.now.Add(c.otherChains.pause)
}

func (c *core) checkOtherChains() {
	c.scheduleOtherChains(2 * c.otherChains.pause)
	c.emit(run{readOtherChains{except: c.chain.head.Chain(), keyless: len(c.keys.ids) == 0}})
}

// onOtherChainsRead picks the last head of each other series. An earlier one may precede a fork. If the store has
// failed, the rest of the round reports that.
func (c *core) onOtherChainsRead(m otherChainsRead) {
	if m.err != nil {
		c.otherChains.next = c.now.Add(min(c.otherChains.pause, otherChainsRetry))
		c.inState(roundBegan{})
		return
	}
	if m.encrypted != "" {
		c.refusePlaintext(m.encrypted)
		return
	}
	c.otherChains.chains = ""
	for _, h := range m.heads {
		c.otherChains.chains += h.Chain() + " "
	}
	slices.SortFunc(m.heads, func(a, b *continuous.Header) int {
		return cmp.Or(cmp.Compare(a.Series, b.Series), cmp.Compare(b.Segment.Last, a.Segment.Last))
	})
	heads := slices.CompactFunc(m.heads, func(a, b *continuous.Header) bool { return a.Series == b.Series })
	c.otherChains.unchecked = slices.DeleteFunc(heads, func(h *continuous.Header) bool {
		return h.Series == c.chain.head.Series || h.Segment.Last > c.applied || h.Segment.Anchor.Index == 0
	})
	c.compareNextSeries()
}

func (c *core) compareNextSeries() {
	if len(c.otherChains.unchecked) == 0 {
		c.inState(roundBegan{})
		return
	}
	s := c.otherChains.unchecked[0].Segment
	c.emit(run{compareWAL{s, s.Last}})
}

func (c *core) onSeriesCompared(m walCompared) {
	s := &c.otherChains
	if m.err == nil {
		s.sameTimeline[s.unchecked[0].Series] = !m.differs
	}
	s.unchecked = s.unchecked[1:]
	c.compareNextSeries()
}
