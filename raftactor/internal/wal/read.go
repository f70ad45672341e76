package wal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"path"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/internal/v2request"
)

// Recovered is what Open read.
type Recovered struct {
	Meta LogMeta
	// Start is the last valid snapshot record: its index is at or below HardState's commit.
	Start SnapshotRecord
	// HardState is the last one in the log, nil if there is none.
	HardState *raftpb.HardState
	// Entries follow After without a gap. They belong to the caller.
	Entries []*raftpb.Entry
	// After and AfterTerm identify the entry before Entries. That is Start, unless applied entries were omitted.
	After     proto.Index
	AfterTerm proto.Term
	// Installed is the last snapshot from a leader or a restore among the segments that were read, and Purged the index
	// before the oldest of those segments. The entries after both are on disk, even if Entries lacks them.
	Installed SnapshotRecord
	Purged    proto.Index
	// OmittedChanges are the conf changes among the omitted entries. Some may be older than Start.
	OmittedChanges []*raftpb.Entry
	// OmittedV2 are the changes of v2 keys among them, likewise.
	OmittedV2 []v2request.Change
	// Repaired means that a torn tail, or the record of an incompletely installed snapshot, was truncated.
	Repaired bool
	// Uncopied means that the disk was too full for the .broken copy.
	Uncopied bool
	// Harmless is damage in segments that hold nothing that a start needs.
	Harmless []*LogDamage
	// Noted means that the SyncPointFile is this member's, whether it was written for these files or for their originals.
	Noted bool
	// OriginalLast is set if it was written for other files, and is ahead of the log. It is the last index noted there.
	OriginalLast proto.Index
}

// Last returns the index of the last entry, or After if there is none.
func (r *Recovered) Last() proto.Index { return r.After + proto.Index(len(r.Entries)) }

// TermAt returns the term of the entry at index, or 0 if that is before After or beyond Last.
func (r *Recovered) TermAt(index proto.Index) proto.Term {
	switch {
	case index == r.After:
		return r.AfterTerm
	case index < r.After || index > r.Last():
		return 0
	}
	return proto.Term(r.Entries[index-r.After-1].GetTerm())
}

// AddedBy reports whether the log shows that its own member was in the cluster at index. It is false for a member that
// joined later and is still replaying what happened before.
func (r *Recovered) AddedBy(index proto.Index) bool {
	self := uint64(r.Meta.Member)
	if conf := r.Start.ConfState; slices.Contains(conf.GetVoters(), self) || slices.Contains(conf.GetLearners(), self) {
		return r.Start.Index <= index
	}
	return slices.ContainsFunc(r.Entries, func(e *raftpb.Entry) bool {
		var cc raftpb.ConfChange
		return e.GetType() == raftpb.EntryConfChange && e.GetIndex() <= uint64(index) &&
			protobuf.Unmarshal(e.GetData(), &cc) == nil && cc.GetNodeId() == self
	})
}

// Options say what Open returns.
type Options struct {
	// Applied is the database's consistent index. Only the newest committed entries up to it are returned, at most
	// AppliedBytes of them, so that a restart needs no more memory than the run before it. 0 is AppliedBytesMax.
	Applied      proto.Index
	AppliedBytes uint64
	// Accept, if set, may refuse what was read. Open then returns its error without having written anything.
	Accept func(*Recovered) error
}

// Open locks and reads the log in dir and opens it for appending. It truncates a torn tail, after copying the segment
// to a .broken file. It returns a LogDamage for corruption, disk.ErrLocked if another process has the log open, and
// ErrMissing if there is none. Of the segments before the last snapshot, it reads only those among the newest five.
//
// Everything returned is durable. A killed process may have left unsynced records in the page cache, so Open writes
// them again, and syncs the last segment, the directory and its parent.
func Open(d disk.Disk, dir string, o Options) (*Log, *Recovered, error) {
	omitted := omission{applied: o.Applied, appliedBytes: cmp.Or(o.AppliedBytes, AppliedBytesMax)}
	log, recovered, err := load(d, dir, omitted, openSegmentsMin)
	if err != nil {
		return nil, nil, err
	}
	if o.Accept != nil {
		if err := o.Accept(recovered); err != nil {
			return nil, nil, errors.Join(err, closeSegments(log.segments))
		}
	}
	if recovered.Uncopied, err = log.resume(recovered.Repaired); err == nil {
		err = log.Release(recovered.Start.Index)
	}
	if err != nil {
		log.closeSpare()
		return nil, nil, errors.Join(err, closeSegments(log.segments))
	}
	return log, recovered, nil
}

// Inspect reads a log as Open does, but reads every segment and writes nothing: Repaired means that Open would truncate
// its tail.
func Inspect(d disk.Disk, dir string, applied proto.Index) (*Recovered, error) {
	log, recovered, err := load(d, dir, omission{applied: applied, appliedBytes: AppliedBytesMax}, math.MaxInt)
	if err != nil {
		return nil, err
	}
	if err := closeSegments(log.segments); err != nil {
		return nil, err
	}
	return recovered, nil
}

// loadSegments locks and reads segments without changing them. The log is positioned after the last valid record.
func loadSegments(d disk.Disk, dir string, segments []segment, omit omission) (*Log, *Recovered, error) {
	if len(segments) == 0 {
		return nil, nil, fmt.Errorf("%w: %s", ErrMissing, dir)
	}
	if err := openSegments(d, dir, segments); err != nil {
		return nil, nil, err
	}
	reader := logReader{dir: dir, collect: newLogCollector(segments[0].first)}
	reader.collect.omission = omit
	recovered, err := reader.read(segments)
	if err != nil {
		return nil, nil, errors.Join(err, closeSegments(segments))
	}
	recovered.Repaired = reader.torn
	log := &Log{
		disk: d, dir: dir, meta: reader.meta, segmentBytes: segmentBytesOf(d), segments: segments, meter: noMeter{},
		offset: reader.end, last: recovered.Last(), encoder: recordEncoder{crc: reader.crc},
	}
	log.state.set(recovered.HardState)
	if log.identities, err = identify(segments); err == nil {
		err = log.checkSyncPoint(reader.valid, recovered)
	}
	if err != nil {
		return nil, nil, errors.Join(err, closeSegments(segments))
	}
	return log, recovered, nil
}

// logReader reads all segments in order.
type logReader struct {
	dir     string
	collect logCollector
	crc     uint32
	meta    []byte // data of the metadata records, nil before the first
	// segment is the position of the current segment in the list.
	segment int
	// valid is the offset in the last segment after the last valid record, and end that after the last one to keep.
	valid, end int64
	// torn means that the last segment must be truncated at end.
	torn bool
	// visit, if set, gets each entry.
	visit func(*raftpb.Entry)
}

func (l *logReader) read(segments []segment) (*Recovered, error) {
	var scanner *segmentScanner
	for i := range segments {
		var err error
		name := path.Join(l.dir, segments[i].name())
		scanner, err = newSegmentScanner(segments[i].file, name, i == len(segments)-1)
		if err != nil {
			return nil, err
		}
		l.segment = i
		if err := l.readSegment(scanner); err != nil {
			return nil, err
		}
	}
	l.valid = scanner.offset
	l.end = scanner.offset
	if place, ok := l.collect.cutAt(l.segment); ok {
		l.end, l.crc, l.torn = place.offset, place.crc, true
	}
	recovered, err := l.collect.finish()
	if err != nil {
		return nil, scanner.damage("%v", err)
	}
	if recovered.Meta, err = decodeMeta(l.meta); err != nil {
		return nil, scanner.damage("%v", err)
	}
	return recovered, nil
}

// readSegment reads one segment to its end.
func (l *logReader) readSegment(s *segmentScanner) error {
	for count := 0; ; count++ {
		raw, frame, v, err := s.next()
		if damage, ok := errors.AsType[*LogDamage](err); ok {
			if s.last && count >= 2 {
				if l.torn, err = s.onlyForeignBytes(); l.torn || err != nil {
					return err
				}
			}
			l.qualify(damage, raw, count == 0)
			return damage
		}
		if err != nil {
			return err
		}
		if v != frameFound {
			// A segment gets its name after its head was synced, so the head cannot be missing.
			if count < 2 {
				return s.damage("the segment's head is missing")
			}
			l.torn = v == tornTail
			return nil
		}
		place := recordPos{segment: l.segment, offset: s.offset, crc: l.crc}
		if err := l.checkSum(raw, count == 0); err != nil {
			v, err := s.classifyBad(raw.whole, err)
			if err != nil {
				return err
			}
			l.torn = v == tornTail
			return s.headless(count)
		}
		if err := l.take(raw, count, place); err != nil {
			return s.damage("%s record: %v", raw.kind, err)
		}
		s.advance(frame)
	}
}

// qualify corrects a damage with what the scanner cannot know.
func (l *logReader) qualify(damage *LogDamage, raw rawRecord, head bool) {
	if raw.whole != nil && l.checkSum(raw, head) == nil {
		damage.Garbled = false // only the padding is damaged
	}
	if l.collect.chain.last() >= l.collect.applied {
		damage.HidesApplied = false
	}
}

// headless reports corruption if the segment lacks a valid checksum or metadata record.
func (s *segmentScanner) headless(records int) error {
	if records < 2 {
		return s.damage("the segment's head is damaged")
	}
	return nil
}

// checkSum verifies the running checksum. The oldest segment supplies its initial value.
func (l *logReader) checkSum(raw rawRecord, head bool) error {
	if head {
		if raw.kind != recordCRC || raw.hasData {
			return errRecordHeader
		}
		if l.segment == 0 {
			l.crc = raw.crc
		}
	}
	sum := crc32.Update(l.crc, crcTable, raw.data)
	if sum != raw.crc {
		return errChecksum
	}
	l.crc = sum
	return nil
}

// take decodes a record and passes it to the collector. count is its position in the segment.
func (l *logReader) take(raw rawRecord, count int, place recordPos) error {
	if (raw.kind == recordCRC) != (count == 0) || (raw.kind == recordMetadata) != (count == 1) {
		return errors.New("the record is out of place")
	}
	switch raw.kind {
	case recordCRC:
		return nil
	case recordMetadata:
		if l.meta == nil {
			l.meta = append([]byte{}, raw.data...)
		}
		if !bytes.Equal(l.meta, raw.data) {
			return errors.New("the segments belong to different members")
		}
		return nil
	case recordEntry:
		entry, err := decodeEntry(raw.data)
		if err != nil {
			return err
		}
		if l.visit != nil {
			l.visit(entry)
		}
		return l.collect.entry(entry)
	case recordState:
		hs, err := decodeHardState(raw.data)
		if err != nil {
			return err
		}
		return l.collect.hardState(hs)
	case recordSnapshot:
		record, err := decodeSnapshotRecord(raw.data)
		if err != nil {
			return err
		}
		return l.collect.snapshot(record, place)
	}
	return errors.New("the type is none that a writer writes")
}
