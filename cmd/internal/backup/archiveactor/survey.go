package archiveactor

import (
	"cmp"
	"slices"
	"time"

	"troupe/cmd/internal/backup/archive"
)

// survey is what a member knows of the other chains of its cluster. It looks at them soon after it has joined its own,
// and then ever more rarely. That is part of a round, because only one job can read the WAL.
type survey struct {
	next  time.Time
	pause time.Duration
	// unchecked are the heads that this round has yet to compare with the WAL. The first is being compared.
	unchecked []*archive.Header
	// twins says of other series whether their ends are in this member's history.
	twins map[string]bool
	// chains has their names, separated by spaces so that a status stays comparable. They are only reported.
	chains string
}

func (c *core) surveyDue() bool {
	return c.chain.head != nil && c.chain.pending == nil && !c.round.final && !c.now.Before(c.survey.next)
}

func (c *core) planSurvey(pause time.Duration) {
	c.survey.pause = min(pause, surveyPauseMax)
	c.survey.next = c.now.Add(c.survey.pause)
}

func (c *core) beginSurvey() {
	c.planSurvey(2 * c.survey.pause)
	c.emit(run{surveyChains{except: c.chain.head.Chain()}})
}

// onSurveyed picks the last head of each other series. An earlier one may precede a fork. If the store has failed, the
// rest of the round reports that.
func (c *core) onSurveyed(m chainsSurveyed) {
	if m.err != nil {
		c.survey.next = c.now.Add(min(c.survey.pause, surveyRetry))
		c.inState(roundBegan{})
		return
	}
	if m.encrypted != "" {
		c.refusePlaintext(m.encrypted)
		return
	}
	c.survey.chains = ""
	for _, h := range m.heads {
		c.survey.chains += h.Chain() + " "
	}
	slices.SortFunc(m.heads, func(a, b *archive.Header) int {
		return cmp.Or(cmp.Compare(a.Series, b.Series), cmp.Compare(b.Segment.Last, a.Segment.Last))
	})
	heads := slices.CompactFunc(m.heads, func(a, b *archive.Header) bool { return a.Series == b.Series })
	c.survey.unchecked = slices.DeleteFunc(heads, func(h *archive.Header) bool {
		return h.Series == c.chain.head.Series || h.Segment.Last > c.applied || h.Segment.Anchor.Index == 0
	})
	c.compareNextTwin()
}

func (c *core) compareNextTwin() {
	if len(c.survey.unchecked) == 0 {
		c.inState(roundBegan{})
		return
	}
	s := c.survey.unchecked[0].Segment
	c.emit(run{compareWAL{s, s.Last}})
}

func (c *core) onTwinCompared(m walCompared) {
	s := &c.survey
	if m.err == nil {
		s.twins[s.unchecked[0].Series] = !m.differs
	}
	s.unchecked = s.unchecked[1:]
	c.compareNextTwin()
}
