package wal

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// ErrNotRetained means that the requested entries were purged, or that a leader's snapshot took their place.
var ErrNotRetained = errors.New("the WAL does not hold these entries")

// Reader reads committed entries from the segments on disk, released ones included, while a Log appends to them. It
// takes no lock and keeps no file open between calls. It is not safe for concurrent use.
type Reader struct {
	disk disk.Disk
	dir  string
	meta []byte
	// marks are where the latest calls ended, oldest first. A read scans from the nearest one in its segment.
	marks []mark
}

// Committed is a run of committed entries.
type Committed struct {
	// PrevTerm is the term of the entry before the first.
	PrevTerm proto.Term
	Entries  []*raftpb.Entry
}

// NewReader returns a Reader of the log's directory. It may be used concurrently with the log.
func NewReader(l *Log) *Reader { return &Reader{disk: l.disk, dir: l.dir, meta: l.meta} }

// Read returns the entries after an index, up to through: at least one, and no more once they reach bytesMax. The Log
// must have flushed a hard state that commits through. Read stops there at the latest, so it never meets a write in
// progress. Every record's checksum is verified; the error is ErrNotRetained, a LogDamage or the disk's.
func (r *Reader) Read(after, through proto.Index, bytesMax uint64) (Committed, error) {
	if after == 0 || through <= after {
		return Committed{}, fmt.Errorf("%w: after %d through %d", ErrNotRetained, after, through)
	}
	segments, err := listSegments(r.disk, r.dir)
	if err != nil {
		return Committed{}, err
	}
	from, ok := r.start(segments, after)
	if !ok {
		return Committed{}, ErrNotRetained
	}
	s := &selection{meta: r.meta, after: after, through: through, bytesMax: bytesMax, at: from, last: from.index}
	if from.index == after {
		s.prevTerm = from.term
	}
	for _, segment := range segments[from.segment-segments[0].number:] {
		if segment.number != s.at.segment {
			s.at.segment, s.at.offset, s.at.records = segment.number, 0, 0
		}
		if err := r.scan(segment.name(), s); err != nil {
			return Committed{}, err
		}
		if s.complete() {
			r.marks = append(r.marks[max(0, len(r.marks)+1-readMarksMax):], s.end())
			return s.result(), nil
		}
	}
	return Committed{}, ErrNotRetained
}

// BytesAfter returns the size of the log after an index, to within a segment.
func (r *Reader) BytesAfter(index proto.Index) (int64, error) {
	segments, err := listSegments(r.disk, r.dir)
	if err != nil {
		return 0, err
	}
	i := segmentFor(segments, index)
	if i < 0 {
		return 0, ErrNotRetained
	}
	return int64(len(segments)-1-i) * segmentBytesOf(r.disk), nil
}

// start returns a position from which a scan finds every entry after the index, and the term at it.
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

// scan feeds s the records of a segment until either ends.
func (r *Reader) scan(name string, s *selection) error {
	name = path.Join(r.dir, name)
	file, err := r.disk.Open(name)
	if err != nil {
		return fmt.Errorf("open a segment: %w", err)
	}
	err = s.scan(file, name)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = s.scan(file, name) // a cut has truncated the preallocated space, which happens once
	}
	return errors.Join(err, file.Close())
}
