package wal

import (
	"errors"
	"hash/crc32"
	"path"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// Salvaged is what Salvage could read from a log, however corrupt.
type Salvaged struct {
	// Meta is zero if the member and cluster IDs could not be read.
	Meta LogMeta
	// Entries follow the requested index without a gap, and have passed their checksums.
	Entries []*raftpb.Entry
	// Commit is the highest commit index read. Last is the last index that the log is known to have held.
	Commit, Last proto.Index
	// LastTerm is the term of the last entry read.
	LastTerm proto.Term
	// EndLost means that the end of the log is unreadable, so the log may have had entries beyond Last.
	EndLost bool
	// FromEmpty means that the log provably began with an empty database, and not with a restored one.
	FromEmpty bool
}

// Salvage reads the entries after an index from all segments in dir, and skips corrupt records. It changes nothing.
func Salvage(d disk.Disk, dir string, after proto.Index) (*Salvaged, error) {
	segments, err := listAllSegments(d, dir)
	if err != nil {
		return nil, err
	}
	if err := openSegments(d, dir, segments); err != nil {
		return nil, err
	}
	defer func() { _ = closeSegments(segments) }() // the files are only read
	s := &salvager{after: after, pristine: true}
	for _, segment := range segments {
		scanner, err := newSegmentScanner(segment.file, path.Join(dir, segment.name()), false)
		if err != nil {
			return nil, err
		}
		if err := s.readSegment(scanner, segment.number); err != nil {
			return nil, err
		}
	}
	// SyncPointFile records how far the log was synced. Open ignores it next to copies of the segments for which it was
	// written, but Salvage does not. That is safe, because the file can only make Salvage report that more of the log may
	// be lost. So can a failure to read the file.
	meta, point, err := readSyncPoint(d, dir)
	s.EndLost = s.skipped || len(segments) == 0 || err != nil
	if s.Meta == (LogMeta{}) {
		s.Meta = meta
	}
	if meta == s.Meta && point.beyond(s.end.segment, s.end.offset) {
		s.EndLost = true
		s.Last = max(s.Last, point.last)
	}
	return &s.Salvaged, nil
}

// salvager reads records, and continues after corruption. Each record holds the running checksum of the log. So the
// first record after a corrupt stretch cannot be verified, but its checksum is the basis for verifying the next
// record.
type salvager struct {
	Salvaged
	after proto.Index
	crc   uint32
	// end is the end of the last verified record, and term the term of the last verified entry.
	end  syncPoint
	term uint64
	// skipped is set from a corrupt record until the next verified entry.
	skipped bool
	// pristine is set while every record since the beginning of the log was intact, and no snapshot record had an index
	// above 0.
	pristine bool
}

func (s *salvager) skip() {
	s.skipped = true
	s.pristine = false
}

func (s *salvager) readSegment(scanner *segmentScanner, number uint64) error {
	for {
		raw, frame, v, err := scanner.next()
		switch {
		case errors.Is(err, ErrDamaged):
			s.skip()
			if scanner.offset, err = scanner.nextFrame(scanner.offset + frameAlignment); err != nil {
				return err
			}
			continue
		case err != nil:
			return err
		case v != frameFound:
			if scanner.offset == 0 {
				s.skip()
			}
			return nil
		}
		scanner.advance(frame)
		if crc32.Update(s.crc, crcTable, raw.data) == raw.crc && s.take(raw) == nil {
			s.end = syncPoint{segment: number, offset: scanner.offset}
		} else {
			s.skip()
		}
		s.crc = raw.crc
	}
}

func (s *salvager) take(raw rawRecord) error {
	switch {
	case raw.kind == recordCRC && !raw.hasData:
		return nil
	case raw.kind == recordMetadata && s.end.offset <= 2*frameWordBytes:
		meta, err := decodeMeta(raw.data)
		if err == nil {
			s.Meta = meta
		}
		return err
	case raw.kind == recordMetadata && slices.Equal(raw.data, s.Meta.encode()):
		return nil
	case raw.kind == recordEntry:
		return s.entry(raw.data)
	case raw.kind == recordState:
		return s.hardState(raw.data)
	case raw.kind == recordSnapshot:
		return s.snapshot(raw.data)
	}
	return errOutOfPlace
}

func (s *salvager) entry(data []byte) error {
	e, err := decodeEntry(data)
	if err != nil {
		return err
	}
	index := proto.Index(e.GetIndex())
	if index <= s.Commit {
		return errEntryCommitted // a stale or misplaced block
	}
	if s.skipped && e.GetTerm() != s.term {
		s.keepThrough(s.Commit) // the corruption may hide that a new leader replaced the uncommitted entries
	}
	s.keepThrough(index - 1)
	if index == s.after+proto.Index(len(s.Entries))+1 {
		s.Entries = append(s.Entries, e)
	}
	// A restore writes its snapshot record before the first election.
	s.FromEmpty = s.FromEmpty || s.pristine && e.GetTerm() > 1
	s.Last = index
	s.LastTerm = proto.Term(e.GetTerm())
	s.term = e.GetTerm()
	s.skipped = false
	return nil
}

func (s *salvager) hardState(data []byte) error {
	hs, err := decodeHardState(data)
	if err != nil {
		return err
	}
	if hs.GetTerm() == 0 || len(hs.ProtoReflect().GetUnknown()) > 0 {
		return errStateFields
	}
	if s.skipped && hs.GetTerm() != s.term {
		s.keepThrough(s.Commit) // the corruption may hide that a new leader replaced the uncommitted entries
	}
	s.Commit = max(s.Commit, proto.Index(hs.GetCommit()))
	s.Last = max(s.Last, s.Commit)
	return nil
}

func (s *salvager) snapshot(data []byte) error {
	r, err := decodeSnapshotRecord(data)
	if err != nil {
		return err
	}
	if r.Index > s.Commit {
		s.keepThrough(s.Commit) // a leader's snapshot replaces the uncommitted entries
	}
	s.pristine = s.pristine && r.Index == 0
	return nil
}

// keepThrough drops the entries after an index.
func (s *salvager) keepThrough(index proto.Index) {
	s.Entries = s.Entries[:min(proto.Index(len(s.Entries)), max(index, s.after)-s.after)]
}
