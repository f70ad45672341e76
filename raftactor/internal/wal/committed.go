package wal

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// ErrNotRetained means that the requested entries were purged, or that a leader's snapshot took their place.
var ErrNotRetained = errors.New("the WAL does not hold these entries")

// Reader reads committed entries from the segments on disk while a Log appends to them. That includes old segments that
// a snapshot has made unnecessary for a start (see Log.Release). A Reader takes no lock and keeps no file open between
// calls. It is not safe for concurrent use.
type Reader struct {
	disk disk.Disk
	dir  string
	meta []byte
	// soundFrom points to Log.soundFrom, the number of the first segment after all abandoned segments.
	soundFrom *atomic.Uint64
	// marks are the positions at which the latest calls began and ended, oldest first. A read starts scanning at the
	// nearest mark in its segment.
	marks []mark
}

// Committed is a run of committed entries.
type Committed struct {
	// PrevTerm is the term of the entry before the first.
	PrevTerm proto.Term
	Entries  []*raftpb.Entry
}

// NewReader returns a Reader of the log's directory. It may be used concurrently with the log.
func NewReader(l *Log) *Reader {
	return &Reader{disk: l.disk, dir: l.dir, meta: l.meta, soundFrom: &l.soundFrom}
}

// Read returns consecutive entries from after+1 up to at most through. It returns at least one entry, and stops
// adding entries once their size reaches bytesMax.
//
// The Log must already have flushed a hard state that commits through. Read stops at that hard state at the latest,
// so it never meets a write in progress. Every record's checksum is verified. The error is ErrNotRetained, a
// LogDamage or an error of the disk.
func (r *Reader) Read(after, through proto.Index, bytesMax uint64) (Committed, error) {
	s, err := r.find(after, through, bytesMax)
	if err != nil {
		return Committed{}, err
	}
	return s.result(), nil
}

// BytesBetween returns roughly how many bytes of the log the entries from after+1 to through take. It has the same
// precondition as Read, and scans up to two segments.
func (r *Reader) BytesBetween(after, through proto.Index) (int64, error) {
	first, err := r.find(after, through, 1)
	if err != nil {
		return 0, err
	}
	last, err := r.find(through-1, through, 1)
	if err != nil {
		return 0, err
	}
	from, to := first.begin, last.end()
	return int64(to.segment-from.segment)*segmentBytesOf(r.disk) + to.offset - from.offset, nil
}

// find scans the segments for the entries that Read returns. It adds the positions at which they begin and end to
// r.marks.
func (r *Reader) find(after, through proto.Index, bytesMax uint64) (*selection, error) {
	if after == 0 || through <= after {
		return nil, fmt.Errorf("%w: after %d through %d", ErrNotRetained, after, through)
	}
	segments, err := listSegments(r.disk, r.dir)
	if err != nil {
		return nil, err
	}
	from, ok := r.start(segments, after)
	if !ok {
		return nil, ErrNotRetained
	}
	s := &selection{meta: r.meta, after: after, through: through, bytesMax: bytesMax, at: from, last: from.index}
	if from.index == after {
		s.prevTerm, s.begin = from.term, from
	}
	for _, segment := range segments[from.segment-segments[0].number:] {
		if segment.number != s.at.segment {
			s.at.segment, s.at.offset, s.at.records = segment.number, 0, 0
		}
		if err := r.scan(segment.name(), s); err != nil {
			return nil, err
		}
		if s.complete() {
			r.remember(s.begin) // for a follower that drops the entries, and needs them again
			r.remember(s.end())
			return s, nil
		}
	}
	return nil, ErrNotRetained
}

// remember adds m as the newest mark, and drops the oldest mark if there are too many.
func (r *Reader) remember(m mark) {
	r.marks = slices.DeleteFunc(r.marks, func(old mark) bool { return old.index == m.index })
	r.marks = append(r.marks[max(0, len(r.marks)+1-readMarksMax):], m)
}

// start returns a position from which a scan finds the term at the index after, and every later entry. It returns
// false if the segments do not reach back that far.
func (r *Reader) start(segments []segment, after proto.Index) (mark, bool) {
	for _, m := range r.marks {
		if m.index == after && slices.ContainsFunc(segments, func(s segment) bool { return s.number == m.segment }) {
			return m, true
		}
	}
	i := segmentFor(segments, after)
	if i < 0 {
		return mark{}, false
	}
	from := mark{segment: segments[i].number}
	for _, m := range r.marks {
		if m.segment == from.segment && m.index < after && m.offset > from.offset {
			from = m
		}
	}
	return from, true
}

// scan passes the records of the named segment to s, until s is complete or the segment ends.
func (r *Reader) scan(name string, s *selection) error {
	name = path.Join(r.dir, name)
	file, err := r.disk.Open(name)
	if err != nil {
		return fmt.Errorf("open a segment: %w", err)
	}
	err = s.scan(file, name)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = s.scan(file, name) // the Log has ended the segment and truncated it, which happens only once
	}
	if proto.IsIOFailure(err) && s.at.segment < r.soundFrom.Load() {
		err = fmt.Errorf("%w: %w", ErrNotRetained, err) // the segment was abandoned, so the caller should not retry
	}
	return errors.Join(err, file.Close())
}
