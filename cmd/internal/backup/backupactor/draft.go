package backupactor

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// draft is a log segment that is being filled with entries. Its methods do no I/O.
type draft struct {
	// header describes the entries that were added so far.
	header continuous.Header
	// marks are restore points with wall times, from which the entries get their timestamps. The segment ends at the
	// last mark's index, or earlier if it becomes full.
	marks []continuous.RestorePoint
	// final is set if the member is stopping, and has nothing to back up after the last mark.
	final bool
}

// wanted returns the range of indexes (after, through] that the segment can still take. The range is empty if the
// segment is full or has reached its last mark.
func (d *draft) wanted(payload *continuous.Builder) (after, through proto.Index) {
	last := d.header.Segment.Last
	if payload.Len() >= continuous.ObjectBytes {
		return last, last
	}
	return last, d.marks[len(d.marks)-1].Index
}

func (d *draft) empty() bool { return d.header.Segment.Last == d.header.Segment.After }

// add appends entries, which must be in the range that wanted returned. Each entry gets the time of the first mark
// whose index is at least the entry's.
func (d *draft) add(payload *continuous.Builder, entries []*raftpb.Entry) error {
	s := d.header.Segment
	next := countThrough(d.marks, s.Last)
	for _, e := range entries {
		s.Last, s.LastTerm = proto.Index(e.GetIndex()), proto.Term(e.GetTerm())
		for d.marks[next].Index < s.Last {
			next++
		}
		if err := payload.Add(continuous.Entry{Entry: e, Time: d.marks[next].Time}); err != nil {
			return err
		}
	}
	if anchor, ok := lastAnchor(entries); ok {
		s.Anchor = anchor
	}
	return nil
}

func (d *draft) seal(payload *continuous.Builder) (continuous.Object, error) {
	s := d.header.Segment
	n := countThrough(d.marks, s.Last)
	if n > 0 && d.marks[n-1].Index >= s.End.Index {
		s.End = d.marks[n-1]
	}
	s.LogBytes += payload.Len()
	s.Final = d.final && n == len(d.marks)
	return payload.Seal(d.header)
}
