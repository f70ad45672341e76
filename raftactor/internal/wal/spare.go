package wal

import (
	"errors"
	"fmt"
	"path"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// PrepareSegment creates, locks and preallocates a segment file, and removes it on error. It may run concurrently with
// the methods of a Log.
func PrepareSegment(d disk.Disk, name string, bytes int64) (disk.File, error) {
	file, err := d.Create(name)
	if err != nil {
		return nil, fmt.Errorf("create a segment: %w", err)
	}
	if err = file.Lock(); err == nil {
		err = file.Preallocate(bytes)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("prepare a segment: %w", err), file.Close(), d.Remove(name))
	}
	return file, nil
}

// UseSpares sets whether the caller supplies new segments through SetSpare. If so, the log never creates one during an
// append: without a spare, the current segment grows past its size.
func (l *Log) UseSpares(on bool) { l.supplied = on }

// SegmentBytes returns the size to preallocate for a spare.
func (l *Log) SegmentBytes() int64 { return l.segmentBytes }

// PrepareEarlier makes the log want its spare so many bytes sooner, for entries that are that much larger than usual.
func (l *Log) PrepareEarlier(bytes int64) { l.earlier = bytes }

// WantsSpare reports whether it is time to prepare the next segment.
func (l *Log) WantsSpare() bool {
	used := (l.offset+l.earlier)*spareAtPart >= l.segmentBytes
	short := l.reserved < l.segmentBytes // after a start on a full disk
	return l.spare == nil && l.failed == nil && (used || short || l.tailAbandoned())
}

// SparePath is the name of the next segment's file until it is in use.
func (l *Log) SparePath() string { return path.Join(l.dir, nextSegmentTemporary(l.tail().number+1)) }

// SetSpare makes a file from PrepareSegment, under SparePath, the next segment.
func (l *Log) SetSpare(file disk.File) { l.spare = file }

// closeSpare leaves the file on the disk. On a full disk, another program would take its space before the next start.
func (l *Log) closeSpare() {
	if l.spare != nil {
		_ = l.spare.Close() // nothing was written
		l.spare = nil
	}
}

// reserveEnd is the size that the last segment needs to hold the reserve by itself.
func (l *Log) reserveEnd() int64 {
	return l.offset + max(l.segmentBytes/logReservePart, segmentHeadBytesMax)
}

// recoverSpare deletes the spares of earlier processes, unless the reserve lies in one. A log with a spare fills its
// segment to the end. Without it, a start on a full disk could not append its first entry, and would serve no read.
func (l *Log) recoverSpare() error {
	if l.reserveEnd() > l.segmentBytes {
		l.adoptSpare()
	}
	for number := range uint64(2) {
		name := path.Join(l.dir, nextSegmentTemporary(number))
		if l.spare != nil && name == l.SparePath() {
			continue
		}
		if err := l.disk.RemoveAll(name); err != nil {
			return fmt.Errorf("remove an unfinished segment: %w", err)
		}
	}
	return nil
}

// adoptSpare takes the file at SparePath if it is as good as a new one. A crash may have left records in it, and a copy
// may lack its space.
func (l *Log) adoptSpare() {
	file, err := l.disk.Open(l.SparePath())
	if err != nil {
		return
	}
	l.spare = file
	if file.Lock() != nil || !isBlank(file, l.segmentBytes) || file.Preallocate(l.segmentBytes) != nil {
		l.closeSpare()
	}
}

// isBlank reports whether a file consists of exactly so many zeros.
func isBlank(file disk.File, bytes int64) bool {
	if size, err := file.Size(); err != nil || size != bytes {
		return false
	}
	buf := make([]byte, min(bytes, readWindowBytes))
	for offset := int64(0); offset < bytes; offset += int64(len(buf)) {
		part := buf[:min(int64(len(buf)), bytes-offset)]
		if n, _ := file.ReadAt(part, offset); n < len(part) || !allZero(part) {
			return false
		}
	}
	return true
}

// Space describes the preallocated space of a log. Sizes are in bytes, with entries counted as by EntryBytes.
type Space struct {
	// Free can still be appended even if the disk is full.
	Free int64
	// Reserve is how much of Free the caller should hold back for elections and for requests that free space.
	Reserve int64
	// PerSegment is the capacity of an empty segment.
	PerSegment int64
	// ReleaseAt is the lowest index at which Release would release a segment, or 0 if there is none.
	ReleaseAt proto.Index
	// Damaged means that a start would need an abandoned segment.
	Damaged bool
}

// Space returns the space left after everything appended so far.
func (l *Log) Space() Space {
	s := Space{
		Free:       l.reserved - l.offset - int64(len(l.encoder.buf)),
		Reserve:    l.segmentBytes / logReservePart,
		PerSegment: l.segmentBytes - segmentHeadBytesMax,
		Damaged:    l.segments[0].number < l.soundFrom.Load(),
	}
	if l.spare != nil {
		// Not the sum: an entry that does not fit into the current segment leaves the rest of it unused.
		s.Free = max(s.Free, s.PerSegment)
	}
	if len(l.segments) > 1 {
		s.ReleaseAt = l.segments[1].first
	}
	return s
}
