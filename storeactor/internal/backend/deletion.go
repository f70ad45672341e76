package backend

import (
	"bytes"
	"math"
	"slices"
	"time"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/schema"
)

// deletion is the pure core of one physical compaction: it deletes the records of the versions that the index dropped,
// in small steps, and sets the pace of those steps.
//
// It deletes in ascending order, so a crash never leaves a value without the tombstone that ended it. Everything at or
// below the compacted revision is in the file before the first step and changes only by the steps themselves, so each
// step may read the newest handle.
type deletion struct {
	request *mvcc.CompactFile
	// after is the index that must be in the file before the first step: that of the write with the scheduled revision.
	after proto.Index
	// hash is nil if an earlier process began the compaction: it would miss what is gone already.
	hash *compactionHash
	// limit is how many records one step deletes at speed 1; it ends earlier when they are large or scattered.
	limit int
	// speed multiplies the size of a step and divides the pause after it.
	speed int
	// ahead are the next versions, taken from the request so that their pages can be read together.
	ahead []proto.Version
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
		request: request, after: after, limit: limit, speed: 1, pieceMax: math.MaxInt,
		hash: &compactionHash{revision: request.Revision, previous: previous},
	}
}

// deletionStep is what one step found.
type deletionStep struct {
	// writes are the deletions, and after the last step the finished revision.
	writes []proto.BucketWrite
	// deletes is how many records go, bytes what the writes hold.
	deletes, bytes int
	// cost estimates the bytes that the step reads and that its commit rewrites.
	cost int
	// done says that nothing is left behind this step.
	done bool
}

// step takes the next records to delete. It ends early when overdue says so.
func (d *deletion) step(view dbfile.FileView, overdue func() bool) (deletionStep, error) {
	var s deletionStep
	for d.lookAhead(view) && !d.full(&s) {
		if s.cost > 0 && overdue() {
			break
		}
		if err := d.takeAdjacent(view, &s); err != nil {
			return deletionStep{}, err
		}
	}
	d.deleted += s.deletes
	if s.done = len(d.ahead) == 0; s.done {
		s.writes = append(s.writes, proto.BucketWrite{
			Bucket: proto.BucketMeta, Key: schema.MetaFinished,
			Value: schema.AppendVersionKey(nil, proto.Version{Main: d.request.Revision}),
		})
	}
	return s, nil
}

// lookAhead fills ahead if it is empty, and reports whether a version is left.
func (d *deletion) lookAhead(view dbfile.FileView) bool {
	if len(d.ahead) > 0 {
		return true
	}
	removed := d.request.Removed
	for next, more := removed.First(); more && len(d.ahead) < compactionAhead; next, more = removed.First() {
		d.ahead = append(d.ahead, next)
		removed.DropFirst()
	}
	mvcc.Prefetch(view, slices.Values(d.ahead), true)
	return len(d.ahead) > 0
}

func (d *deletion) full(s *deletionStep) bool {
	return s.deletes/d.speed >= d.limit || s.cost/d.speed >= compactionBatchBytes
}

// takeAdjacent adds the record of the first removed version to the step, and the removed records that directly follow
// it in the file.
func (d *deletion) takeAdjacent(view dbfile.FileView, s *deletionStep) error {
	first, before, adjacent := d.ahead[0], s.deletes, deletedRun{}
	s.cost += compactionSeekBytes
	err := view.Scan(proto.BucketKey, schema.AppendVersionKey(nil, first), nil, func(key, value []byte) bool {
		next := d.ahead[0]
		s.cost += len(key) + len(value) // a record that stays is rewritten with the page
		if v, _, ok := schema.ParseVersionKey(key); !ok || v != next {
			return false
		}
		s.writes = append(s.writes, proto.BucketWrite{Bucket: proto.BucketKey, Key: bytes.Clone(key), Delete: true})
		s.deletes++
		s.bytes += len(key)
		if d.hash.counts(next) {
			adjacent.add(next, key, value)
		}
		d.ahead = d.ahead[1:]
		return len(d.ahead) > 0 && !d.full(s)
	})
	if s.deletes == before {
		d.ahead = d.ahead[1:] // the file does not have it
	}
	if adjacent.size > 0 {
		d.hash.deleted = append(d.hash.deleted, adjacent)
	}
	return err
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

// stepTime returns how long the next step may read. Steps and checkpoints take turns, so on a busy member this time,
// and not the size or the pause, decides which share of the backend the compaction gets.
func (d *deletion) stepTime() time.Duration {
	if d.deleted < compactionLeadMin*d.written {
		return compactionStepTime * time.Duration(d.speed)
	}
	return compactionStepTime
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
