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

// writing handles the messages of a round while this member is the writer. The round appends a segment to the chain.
func (c *core) writing(m message) {
	switch m := m.(type) {
	case roundBegan:
		c.appendSegment()
	case segmentBuilt:
		c.onAppended(m)
	}
}

// onHeadChecked handles the result of the checkHead job, and ends a round that had no segment to write.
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

// appendSegment builds the next segment if one is due: for example, if there are new entries, or if it is time for an
// idle cluster's empty segment. Otherwise it only calls checkHead, which checks that the object store still has the
// chain's last segment.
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

// checkHead checks that the object store still holds the head segment. This detects an emptied or replaced object store
// while there is nothing to write.
func (c *core) checkHead() {
	if c.round.final || c.state == standby && c.now.Sub(c.chain.checked) < c.cfg.takeoverTimeout() {
		c.endRound(nil)
		return
	}
	c.emit(run{c.headCheck()})
}

// headCheck returns the job that checks that the object store holds the head, which is the chain's last segment.
//
// If an upload is retried after another volume was mounted, the same segment can end up in two object stores. Finding
// the head then does not prove that this is the right object store. So the job also checks that the head continues the
// segment before it, unless this process uploaded the head at the first attempt.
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

// upload makes a newly built segment the pending one, and starts to upload it. If backlog is set, the next round begins
// as soon as the segment is stored.
func (c *core) upload(m segmentBuilt, backlog bool) {
	if m.err != nil {
		c.endRound(withCause(backuphealth.Source, m.err))
		return
	}
	c.chain.pending, c.round.backlog = &m.object, backlog
	c.built = builtSegment{m.object.Header.Checksum, c.drafted}
	c.uploadPending()
}

// errNotExclusive aborts an upload that may race with other members, because the object store has stopped enforcing
// conditional writes. The segment has not been written.
var errNotExclusive = errors.New("the store no longer has conditional writes")

// uploadPending starts the upload of the pending segment.
//
// If the object store has lost its conditional writes since the member started, two members could overwrite each
// other's segments. So a member tests conditional writes again before it takes over or begins a shared chain. The
// present writer can skip the test: if conditional writes are gone, every other member fails its test and leaves the
// chain to the writer.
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

// onUploaded handles the result of uploading the pending segment. If an object with the segment's name exists already,
// the member reads that object in its next round of backup work. It may be from this member's own earlier attempt.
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
