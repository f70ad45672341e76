package backupactor

import (
	"cmp"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

// otherChains tracks the other chains in the object store that have this cluster's ID.
//
// If the object store has no conditional writes, m1 and m2 each write their own series, which is a succession of
// chains. A restore could not tell those two series from the backups of two clusters with the same ID. So if m1 finds
// the last entries of m2's series in its own WAL, m1 lists that series in continuous.Origin.SameTimeline of its
// segments.
//
// A member checks the other chains soon after it has joined its own chain, and then at growing intervals. The check is
// part of a round, the cycle that also builds segments, because only one job at a time can read the WAL.
type otherChains struct {
	next  time.Time
	pause time.Duration
	// unchecked has the last segment of each other series that this round has yet to compare with the WAL. The first
	// element is being compared.
	unchecked []*continuous.Header
	// sameTimeline records, for each series that was compared, whether its last segment matched this member's WAL.
	sameTimeline map[string]bool
	// chains has the names of the other chains, which are used only in a metric. It is one string, separated by spaces,
	// so that the status that includes it can be compared with ==.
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

// onOtherChainsRead takes the last segments of the cluster's other chains, and starts to compare them with the WAL. Of
// each series (succession of chains) it compares only the segment with the highest index, because an earlier segment
// may date from before two clusters diverged. It skips the member's own series, and a segment whose entries the member
// has not all applied.
//
// If the chains could not be read, the round continues with its usual work, which reports a failing object store.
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
