package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// LogMeta is the identity that every segment of a log carries.
type LogMeta struct {
	Member  proto.MemberID
	Cluster proto.ClusterID
}

// SnapshotRecord means that the state up to Index is durable outside the log.
type SnapshotRecord struct {
	Index proto.Index
	Term  proto.Term
	// ConfState is required for writing once Index > 0. It is nil in a record of etcd 3.4.
	ConfState *raftpb.ConfState
}

// Log is a WAL that is open for appending. It is not safe for concurrent use.
//
// Append buffers records, Flush writes them with one system call, and Sync makes them durable. A record that does not
// fit into the current segment starts the next, so that writes go to preallocated space.
//
// An error from any method but Release and Purge is permanent: the contents of the disk are unknown until the next
// Open, and a repeated fsync may report success for lost pages.
type Log struct {
	disk         disk.Disk
	dir          string
	meta         []byte // data of the metadata record
	segmentBytes int64

	// segments may still be needed; the last one is written. All are open and locked.
	segments []segment
	// released are closed and unlocked, and stay on disk until Purge.
	released []segment
	// empty follow the last segment and never held a record. Open deletes them.
	empty []segment
	// soundFrom is the number of the first segment after all that were abandoned. Readers look at it too.
	soundFrom atomic.Uint64
	recorder  syncRecorder
	// identities are those of the last segment.
	identities identities

	// spare is the next segment, prepared ahead of need; nil when there is none.
	spare disk.File
	// supplied is set by UseSpares.
	supplied bool
	// earlier is set by PrepareEarlier.
	earlier int64

	encoder recordEncoder
	// offset is the write position in the last segment; reserved is its preallocated size.
	offset, reserved int64
	// last is the index of the last entry appended.
	last   proto.Index
	extent sharedExtent
	// state is the last hard state appended.
	state stateFields
	// unsynced is set while bytes were written that no sync has covered.
	unsynced bool
	// failed is the permanent error, if any.
	failed error
	meter  Meter
}

// stateFields is a hard state by value.
type stateFields struct{ term, vote, commit uint64 }

func (s *stateFields) set(hs *raftpb.HardState) {
	*s = stateFields{term: hs.GetTerm(), vote: hs.GetVote(), commit: hs.GetCommit()}
}

// openSegment appends the records that every segment begins with.
func (e *recordEncoder) openSegment(meta []byte) error {
	if len(e.buf) != 0 {
		return errors.New("records of another segment are still buffered")
	}
	e.chain()
	e.record(recordMetadata, meta)
	return nil
}

// fillSegment writes what is buffered to the beginning of a prepared segment and syncs it.
func (l *Log) fillSegment(s *segment, point disk.Point) error {
	if _, err := s.file.WriteAt(l.encoder.buf, 0); err != nil {
		return fmt.Errorf("write the head of a segment: %w", err)
	}
	l.offset, l.reserved = int64(len(l.encoder.buf)), l.segmentBytes
	l.encoder.buf = l.encoder.buf[:0]
	l.identifyTail()
	return s.file.Sync(point)
}

func (l *Log) tail() *segment { return &l.segments[len(l.segments)-1] }

func (l *Log) oldest() segment {
	if len(l.released) > 0 {
		return l.released[0]
	}
	return l.segments[0]
}

// Append buffers entries and a hard state, in this order, so that any prefix of the log has a commit index that its
// entries reach. hs may be nil or empty. The entries must follow on the last one or overwrite a part of the log.
func (l *Log) Append(hs *raftpb.HardState, entries []*raftpb.Entry) error {
	if l.failed != nil {
		return l.failed
	}
	for _, entry := range entries {
		index := proto.Index(entry.GetIndex())
		if index == 0 || index > l.last+1 {
			return l.fail(fmt.Errorf("raftactor: entry %d appended behind entry %d", index, l.last))
		}
		if err := l.ensureSpace(int64(EntryBytes(entry))); err != nil {
			return err
		}
		l.encoder.entry(entry)
		l.last = index
	}
	if len(entries) > 0 {
		l.extent.endAt(l.last, proto.Term(entries[len(entries)-1].GetTerm()))
		l.advanceSyncPoint()
	}
	if hs == nil || hs.GetTerm() == 0 && hs.GetVote() == 0 && hs.GetCommit() == 0 {
		return nil
	}
	if err := l.ensureSpace(EntryOverheadBytes); err != nil {
		return err
	}
	voted := hs.GetTerm() != l.state.term || hs.GetVote() != l.state.vote
	l.state.set(hs)
	l.encoder.hardState(l.state.term, l.state.vote, l.state.commit)
	if voted {
		l.advanceSyncPoint()
	}
	return nil
}

// ensureSpace begins the next segment when a record of at most that many bytes would not fit into this one. What is
// buffered is written to this one.
func (l *Log) ensureSpace(bytes int64) error {
	if l.offset+int64(len(l.encoder.buf))+bytes <= l.reserved || !l.mayCut() {
		return nil
	}
	if err := l.Flush(); err != nil {
		return err
	}
	asGoodAsNew := l.offset <= segmentHeadBytesMax && l.reserved >= l.segmentBytes
	if asGoodAsNew || l.offset+bytes <= l.reserved || !l.mayCut() {
		return nil // the record is longer than a segment, or Flush has cut
	}
	return l.cut()
}

// mayCut reports whether a spare is ready or the log creates its own segments.
func (l *Log) mayCut() bool { return l.spare != nil || !l.supplied }

// Flush writes what is buffered, with one write, and cuts the segment when that passed its size.
func (l *Log) Flush() error {
	if l.failed != nil {
		return l.failed
	}
	if len(l.encoder.buf) == 0 {
		return nil
	}
	// A very large record, or what raft itself must write to a full disk whose reserve is used up: the space
	// is taken first, so that a failure is not a torn record too.
	if end := l.offset + int64(len(l.encoder.buf)); end > l.reserved {
		if int64(len(l.encoder.buf)) > l.segmentBytes/2 {
			end += l.segmentBytes / spareAtPart // for the records that follow before the next spare is ready
		}
		if err := l.tail().file.Preallocate(end); err != nil {
			return l.fail(fmt.Errorf("the segment of the log is used up and cannot grow: %w", err))
		}
		l.reserved = end
	}
	done := l.meter.StartWrite(len(l.encoder.buf))
	if _, err := l.tail().file.WriteAt(l.encoder.buf, l.offset); err != nil {
		return l.fail(fmt.Errorf("write the log: %w", err))
	}
	done()
	l.offset += int64(len(l.encoder.buf))
	l.unsynced = true
	l.encoder.buf = l.encoder.buf[:0]
	if cap(l.encoder.buf) > writeBufferBytesKept {
		l.encoder.buf = nil
	}
	if (l.offset >= l.segmentBytes || l.tailAbandoned()) && l.mayCut() {
		return l.cut()
	}
	return nil
}

// Sync makes everything appended so far durable.
func (l *Log) Sync() error { return l.SyncAt(disk.Append) }

// SyncAt is Sync with the reason that is passed to the disk.
func (l *Log) SyncAt(point disk.Point) error {
	if err := l.Flush(); err != nil {
		return err
	}
	if !l.unsynced {
		l.recorder.synced() // by a cut
		return nil
	}
	done := l.meter.StartSync()
	if err := l.tail().file.Sync(point); err != nil {
		return l.fail(err)
	}
	done()
	l.unsynced = false
	l.recorder.synced()
	return nil
}

// AppendSnapshot records that the state up to r.Index is durable elsewhere, and syncs. r.Index must be at or below the
// commit index of the last hard state, else the record does not count at the next start.
func (l *Log) AppendSnapshot(r SnapshotRecord) error { return l.AppendSnapshotWithState(r, nil) }

// AppendSnapshotWithState is AppendSnapshot followed by a hard state, which may be nil, under the same sync. A snapshot
// from the leader needs one that commits r.Index; the log then continues after that index.
func (l *Log) AppendSnapshotWithState(r SnapshotRecord, hs *raftpb.HardState) error {
	if l.failed != nil {
		return l.failed
	}
	if r.Index > 0 && r.ConfState == nil {
		return l.fail(errSnapshotFields)
	}
	// Space for both: the head of a new segment between them would hold an older hard state, which voids the record.
	if err := l.ensureSpace(int64(2*EntryOverheadBytes + protobuf.Size(r.ConfState))); err != nil {
		return err
	}
	if err := l.encoder.snapshot(r); err != nil {
		return l.fail(err)
	}
	l.last = max(l.last, r.Index)
	if r.Index > l.Commit() { // the leader's
		l.extent.endAt(r.Index, r.Term)
		l.extent.dropThrough(r.Index)
	}
	if err := l.Append(hs, nil); err != nil {
		return err
	}
	l.advanceSyncPoint()
	return l.SyncAt(disk.SnapRecord)
}

// cut ends the last segment and starts the next. The buffer must be empty. The old segment is synced first, and the new
// one is synced before it is renamed, so a crash can tear only the tail of the last segment.
func (l *Log) cut() error {
	tail := l.tail()
	if err := tail.file.Truncate(l.offset); err != nil {
		return l.fail(fmt.Errorf("end a segment: %w", err))
	}
	done := l.meter.StartSync()
	if err := tail.file.Sync(disk.CutTail); err != nil {
		return l.fail(err)
	}
	done()
	l.unsynced = false
	next := segment{number: tail.number + 1, first: l.last + 1}
	if err := l.encoder.openSegment(l.meta); err != nil {
		return l.fail(err)
	}
	if l.state != (stateFields{}) {
		l.encoder.hardState(l.state.term, l.state.vote, l.state.commit)
	}
	temporary := path.Join(l.dir, nextSegmentTemporary(next.number))
	if err := l.nextFile(&next, temporary); err != nil {
		return l.fail(err)
	}
	l.segments = append(l.segments, next)
	if err := l.fillSegment(&next, disk.CutNew); err != nil {
		return l.fail(err)
	}
	if err := l.nameTail(temporary); err != nil {
		return l.fail(fmt.Errorf("give a segment its name: %w", err))
	}
	if err := l.disk.SyncDir(l.dir, disk.CutDir); err != nil {
		return l.fail(err)
	}
	return nil
}

// nameTail renames the last segment. It stays open, so it is told the name that its errors must have.
func (l *Log) nameTail(temporary string) error {
	tail := l.tail()
	name := path.Join(l.dir, tail.name())
	if err := l.disk.Rename(temporary, name); err != nil {
		return err
	}
	tail.file.Renamed(name)
	return nil
}

// nextFile assigns the spare to the next segment, or prepares a file now.
func (l *Log) nextFile(next *segment, temporary string) (err error) {
	if next.file, l.spare = l.spare, nil; next.file == nil {
		next.file, err = PrepareSegment(l.disk, temporary, l.segmentBytes)
	}
	return err
}

// fail makes every later call fail with the same error.
func (l *Log) fail(err error) error {
	l.failed = err
	return err
}

// Release closes the segments that are not needed to recover from the snapshot record at upTo, which must be durable.
func (l *Log) Release(upTo proto.Index) error {
	keep := max(0, segmentFor(l.segments, upTo))
	err := closeSegments(l.segments[:keep])
	l.released = append(l.released, l.segments[:keep]...)
	l.segments = append([]segment(nil), l.segments[keep:]...)
	return err
}

// Purge deletes released segments, oldest first, while the log has more than keep segments. It may be retried after an
// error. Deletions are not synced: recovery does not need the segments that reappear after a crash.
func (l *Log) Purge(keep int) error { return l.PurgeWith(keep, l.disk.Remove) }

// PurgeWith is Purge with a function in place of the disk's Remove.
func (l *Log) PurgeWith(keep int, remove func(path string) error) error {
	for len(l.released) > 0 && l.Segments() > keep {
		err := remove(path.Join(l.dir, l.released[0].name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("purge the log: %w", err)
		}
		l.released = l.released[1:]
		l.extent.dropThrough(l.oldest().before())
	}
	return nil
}

// Last is the index of the last entry appended, durable or not.
func (l *Log) Last() proto.Index { return l.last }

// Commit returns the commit index of the last hard state appended, durable or not.
func (l *Log) Commit() proto.Index { return proto.Index(l.state.commit) }

// Released returns the number of released segments that Purge has not deleted yet.
func (l *Log) Released() int { return len(l.released) }

// Segments returns the number of segments on disk, released ones included.
func (l *Log) Segments() int { return len(l.released) + len(l.segments) }

// Dir returns the log's directory.
func (l *Log) Dir() string { return l.dir }

// Close syncs the log and unlocks the segments and the spare. After a permanent error it only unlocks them.
func (l *Log) Close() error {
	var err error
	if l.failed == nil {
		err = l.Sync()
	}
	l.closeSpare()
	l.recorder.close()
	err = errors.Join(err, closeSegments(l.segments))
	if l.failed == nil {
		l.failed = errLogClosed
	}
	return err
}

// errLogClosed is returned by any use after Close.
var errLogClosed = errors.New("raftactor: the log is closed")
