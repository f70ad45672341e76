package backupactor

import (
	"errors"
	"fmt"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/proto"
	"troupe/proto/backuphealth"
	"troupe/raftactor"
)

// writing appends a segment to the chain.
func (c *core) writing(m message) {
	switch m := m.(type) {
	case roundBegan:
		c.appendSegment()
	case segmentBuilt:
		c.onAppended(m)
	}
}

// onHeadChecked ends a round that had nothing to write or to follow.
func (c *core) onHeadChecked(err error) {
	if continuous.Unusable(err) {
		c.lose(err)
		return
	}
	if err == nil {
		c.chain.checked = c.now
	}
	c.endRound(err)
}

// appendSegment builds the next segment if there are new entries, or if an idle cluster is due for an empty one.
func (c *core) appendSegment() {
	if !c.segmentDue() {
		c.checkHead()
		return
	}
	head, before := c.chain.head, c.chain.head.Segment
	p, marks := c.nextRestorePoints()
	h := continuous.Header{Name: continuous.SegmentName(head.Chain(), before.Number+1), Series: head.Series,
		Member: c.cfg.Member.String(), Previous: head.Checksum,
		Segment: &continuous.Segment{Number: before.Number + 1, After: before.Last, Last: before.Last,
			LastTerm: before.LastTerm, Anchor: before.Anchor, End: before.End, LogBytes: before.LogBytes,
			Run: c.nextRun(p, marks[0]), Origin: c.nextOrigin(), Loss: c.loss()}}
	c.drafted = p
	final := c.round.final && !c.round.goesBeyond(marks[len(marks)-1].Index)
	c.emit(run{buildSegment{draft{header: h, marks: marks, final: final}, c.keys}})
}

// checkHead notices a store that was emptied or replaced while there is nothing to write.
func (c *core) checkHead() {
	if c.round.final || c.state == standby && c.now.Sub(c.chain.checked) < c.cfg.takeoverTimeout() {
		c.endRound(nil)
		return
	}
	c.emit(run{c.headCheck()})
}

// headCheck also checks that the head continues the segment before it, unless this process stored the head at its first
// attempt. After a second attempt the same segment can be in two stores, so finding it does not identify the store.
func (c *core) headCheck() checkHead { return checkHead{c.chain.head, !c.chain.storedOnce} }

func (c *core) segmentDue() bool {
	last, confirmed := c.chain.head.Segment.Last, c.times.present().confirmed
	return c.round.goesBeyond(last) || confirmed.Index == last &&
		(confirmed.Time.Sub(c.headTime()) >= idleInterval || c.sameTimelineChanged() || !c.hasOwnKeys(c.chain.head) ||
			c.lossChanged())
}

func (c *core) onAppended(m segmentBuilt) {
	if errors.Is(m.err, raftactor.ErrNotRetained) {
		c.leave(fmt.Sprintf("the WAL no longer holds entry %d", c.chain.head.Segment.Last+1))
		return
	}
	c.upload(m, m.err == nil && c.round.goesBeyond(m.object.Header.Segment.Last))
}

func (r *round) goesBeyond(index proto.Index) bool {
	return countThrough(r.marks, index) < len(r.marks)
}

// upload makes a segment the pending one. backlog asks for the next round as soon as it is stored.
func (c *core) upload(m segmentBuilt, backlog bool) {
	if m.err != nil {
		c.endRound(withCause(backuphealth.Source, m.err))
		return
	}
	c.chain.pending, c.round.backlog = &m.object, backlog
	c.built = builtSegment{m.object.Header.Checksum, c.drafted}
	c.uploadPending()
}

// errNotExclusive ends a contested upload before it has written anything.
var errNotExclusive = errors.New("the store no longer has conditional writes")

// uploadPending has the store probed again before the member takes over or begins a shared chain. If the store has lost
// its conditional writes since the start, two members would otherwise overwrite each other's segments. The writer needs
// no probe, because all others then leave the chain to it.
func (c *core) uploadPending() {
	contested := c.state != writing && c.search.owner == c.cfg.Cluster.String()
	c.emit(run{uploadSegment{object: *c.chain.pending, after: c.headCheck(), contested: contested}})
}

func (c *core) onNotExclusive() {
	c.stopSharing()
	if c.chain.head != nil {
		c.leave(errNotExclusive.Error())
		return
	}
	c.chain.pending = nil
	c.repeatRound()
}

// onUploaded takes the store's answer to the pending segment. If its name is taken, the next round reads the segment
// that is there, which may be this member's own earlier attempt.
func (c *core) onUploaded(err error) {
	object, inChain := c.chain.pending, c.chain.head != nil
	if errors.Is(err, objectstore.ErrExists) {
		c.chain.pending, c.chain.lostRace = nil, inChain
		c.closeRound(inChain, nil)
		return
	} else if errors.Is(err, errNotExclusive) {
		c.onNotExclusive()
		return
	} else if continuous.Unusable(err) {
		c.lose(err)
		return
	} else if err != nil {
		c.endRound(err)
		return
	}
	c.chain.pending = nil
	c.emit(count{writtenBytes: len(object.Data)})
	if !inChain {
		c.join(object.Header)
		return
	}
	c.advance(object.Header)
	c.chain.storedOnce = c.last.err == nil
	c.closeRound(c.round.backlog, nil)
}
