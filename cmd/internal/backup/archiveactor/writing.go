package archiveactor

import (
	"errors"
	"fmt"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/proto"
	"troupe/raftactor"
)

// writing appends a segment to the chain.
func (c *core) writing(m message) {
	switch m := m.(type) {
	case roundBegan:
		c.extendChain()
	case segmentBuilt:
		c.onAppended(m)
	}
}

// extendChain writes the next segment. After a long absence it first checks the head: another member may have taken
// over and pruned the chain beyond it, so that the next segment's name is free again.
func (c *core) extendChain() {
	if head := c.chain.head; head != nil && c.cfg.Retention > 0 && c.now.Sub(c.chain.moved) >= c.cfg.Retention/2 &&
		(c.chain.pending != nil || c.segmentDue()) {
		c.emit(run{checkHead{head}})
		return
	}
	c.appendSegment()
}

func (c *core) onHeadChecked(err error) {
	switch {
	case archive.Unusable(err):
		c.leave(err.Error())
	case err != nil:
		c.endRound(err)
	default:
		c.appendSegment()
	}
}

// appendSegment sends the pending segment again. Without one it builds the next if there are new entries, or if an idle
// cluster is due for an empty one.
func (c *core) appendSegment() {
	if pending := c.chain.pending; pending != nil {
		c.round.backlog = true
		c.emit(run{uploadSegment{*pending}})
		return
	}
	if !c.segmentDue() {
		c.endRound(nil)
		return
	}
	head, before := c.chain.head, c.chain.head.Segment
	p, marks := c.nextMoments()
	h := archive.Header{Name: archive.SegmentName(head.Chain(), before.Number+1), Series: head.Series,
		Member: c.cfg.Member.String(), Previous: head.Checksum,
		Segment: &archive.Segment{Number: before.Number + 1, After: before.Last, Last: before.Last,
			LastTerm: before.LastTerm, Anchor: before.Anchor, End: before.End, LogBytes: before.LogBytes,
			Run: c.nextRun(p, marks[0]), Origin: c.nextOrigin()}}
	c.drafted = p
	final := c.round.final && !c.round.goesBeyond(marks[len(marks)-1].Index)
	c.emit(run{buildSegment{draft{header: h, marks: marks, final: final}}})
}

func (c *core) segmentDue() bool {
	last, confirmed := c.chain.head.Segment.Last, c.times.present().confirmed
	return c.round.goesBeyond(last) ||
		confirmed.Index == last && (confirmed.Time.Sub(c.headTime()) >= idleInterval || c.twinsChanged())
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
		c.endRound(m.err)
		return
	}
	c.chain.pending, c.round.backlog = &m.object, backlog
	c.built = builtSegment{m.object.Header.Checksum, c.drafted}
	c.emit(run{uploadSegment{m.object}})
}

// onUploaded takes the store's answer to the pending segment. If its name is taken, the next round reads the segment
// that is there, which may be this member's own earlier attempt.
func (c *core) onUploaded(err error) {
	object, inChain := c.chain.pending, c.chain.head != nil
	if errors.Is(err, objectstore.ErrExists) {
		c.chain.pending, c.chain.overtaken = nil, inChain
		c.closeRound(inChain, nil)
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
	c.closeRound(c.round.backlog, nil)
}
