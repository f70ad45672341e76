package backend

import (
	"math"
	"time"

	"troupe/proto"
	"troupe/storeactor/internal/mvcc"
)

// deletion is the pure core of one physical compaction: it deletes the records of the versions that the index dropped,
// in small steps, and sets the pace of those steps.
//
// It deletes in ascending order, so a crash never leaves a value without the tombstone that ended it. Everything at or
// below the compacted revision is in the file before the first step and changes only by the steps themselves, so each
// step may read any handle since then, also one that lacks the deletions of the step before.
type deletion struct {
	request *mvcc.CompactFile
	// after is the index that must be in the file before the first step: that of the write with the scheduled revision.
	after proto.Index
	// hash is nil if an earlier process began the compaction: it would miss what is gone already.
	hash *compactionHash
	// speed multiplies the size of a step and divides the pause after it.
	speed int
	// reader belongs to the job that reads a step. next is its result, or nil.
	reader *stepReader
	next   *deletionStep
	// current is what the last step found and the file does not hold yet. A commit takes up to pieceMax of its writes,
	// which is all of them unless the disk was full.
	current  deletionStep
	pieceMax int

	started time.Time
	// deleted counts the records deleted, and written those that checkpoints have written since the first step.
	deleted, written int
	// settling counts down the empty commits after the last step.
	settling int
}

// newDeletion prepares a compaction. previous is the compact revision before it, -1 when there was none.
func newDeletion(request *mvcc.CompactFile, previous proto.Revision, after proto.Index, limit int) *deletion {
	return &deletion{
		request: request, after: after, speed: 1, pieceMax: math.MaxInt,
		hash:   &compactionHash{revision: request.Revision, previous: previous},
		reader: &stepReader{request: request, previous: previous, limit: limit},
	}
}

// takeNext makes the step that was read ahead the current one, once the file holds that.
func (d *deletion) takeNext() {
	if len(d.current.writes) > 0 || d.next == nil {
		return
	}
	d.current = *d.next
	d.next = nil
	d.deleted += d.current.deletes
	if d.hash != nil {
		d.hash.deleted = append(d.hash.deleted, d.current.hashed...)
	}
}

// piece returns the writes of the next commit.
func (d *deletion) piece() []proto.BucketWrite {
	return d.current.writes[:min(len(d.current.writes), d.pieceMax)]
}

// shrink follows a piece for which the disk had no space. A deletion needs new pages before it frees any, and fewer
// deletions may do with the free pages that the file has.
func (d *deletion) shrink() { d.pieceMax = max(len(d.piece())/compactionShrink, 1) }

// committed drops the piece, lets the next one grow, and reports whether it was the compaction's last.
func (d *deletion) committed() (last bool) {
	n := len(d.piece())
	if d.current.writes = d.current.writes[n:]; n == d.pieceMax {
		d.pieceMax *= 2
	}
	return d.current.done && len(d.current.writes) == 0
}

// pace adjusts the speed after a step, and returns the pause before the next one.
func (d *deletion) pace(pause time.Duration) time.Duration {
	if d.deleted < compactionLead*d.written {
		d.speed = min(2*d.speed, compactionSpeedMax)
	} else {
		d.speed = max(d.speed/2, 1)
	}
	return pause / time.Duration(d.speed)
}
