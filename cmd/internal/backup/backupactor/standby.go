package backupactor

import (
	"errors"
	"fmt"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto/backuphealth"
)

// standby handles the messages of a round, the work of one flush interval, while another member writes the backup
// chain. It reads the headers of the segments that the writer has added. If the chain stops growing, this member writes
// the next segment itself.
func (c *core) standby(m message) {
	switch m := m.(type) {
	case roundBegan:
		c.emit(run{follow{c.chain.head}})
	case followed:
		c.onFollowed(m)
	case compared:
		switch h := c.round.candidate; m.walMatch {
		case ours:
			c.advance(h)
			c.considerTakeover()
		case unconfirmed:
			c.endRound(withCause(backuphealth.Source, m.err))
		case notRetained:
			c.leave("the WAL no longer reaches back to " + h.Name)
		default:
			c.leave("this member's WAL does not match " + h.Name)
		}
	case segmentBuilt:
		c.onAppended(m)
	}
}

func (c *core) onFollowed(m followed) {
	h, err := c.chain.head, m.err
	for _, next := range m.headers {
		if unlinked := next.Follows(h); unlinked != nil {
			err = unlinked
			break
		}
		if len(c.keys.ids) == 0 && encrypted(next) {
			c.refusePlaintext(next.Chain())
			return
		}
		h = next
	}
	switch {
	case errors.Is(err, continuous.ErrMissing):
		c.round.atEnd = true
	case continuous.Unusable(err):
		if !m.exchanged {
			c.search.broken = refOf(h)
		}
		c.lose(err)
		return
	case err != nil:
		c.endRound(err)
		return
	}
	switch {
	case h != c.chain.head:
		c.compare(h)
	case c.chain.lostRace:
		c.chain.lostRace = false
		c.endRound(fmt.Errorf("the store has %s, but does not return it",
			continuous.SegmentName(h.Chain(), h.Segment.Number+1)))
	default:
		c.considerTakeover()
	}
}

func (c *core) considerTakeover() {
	if c.round.atEnd && c.takeoverDue() {
		c.appendSegment()
	} else {
		c.checkHead()
	}
}

// takeoverDue reports whether a standby has to write the next segment.
func (c *core) takeoverDue() bool {
	last, marks := c.chain.head.Segment, c.round.marks
	if c.round.final || last.Final || c.replacesPlainWriter() || c.writerMissesLoss() {
		return true
	}
	still, delay := c.now.Sub(c.chain.moved), c.cfg.takeoverDelay()
	if lacking := marks[countThrough(marks, last.Last):]; len(lacking) > 0 {
		return still >= delay && c.now.Sub(lacking[0].Time) >= delay
	}
	return still >= idleInterval+2*delay
}
