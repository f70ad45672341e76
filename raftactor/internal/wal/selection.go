package wal

import (
	"bytes"
	"errors"
	"hash/crc32"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// mark is a position between two records, with all that a scan needs to continue from it.
type mark struct {
	segment uint64
	offset  int64
	// records counts the segment's records before offset.
	records int
	// crc is the running checksum; it is unknown while chained is false.
	crc     uint32
	chained bool
	// commit is the commit index of the last hard state before the position.
	commit proto.Index
	// settled is an index up to which entries are final: an earlier scan has shown that no record after this position
	// overwrites such an entry.
	settled proto.Index
	// index and term identify the entry whose record ends at this position.
	index proto.Index
	term  proto.Term
}

// selection picks the committed entries after an index out of a stream of WAL records.
//
// An entry record alone does not prove that the entry is committed. A later leader may overwrite the entry, or a
// leader's snapshot may replace the whole log. The entry is final once a hard state commits its index. The scan
// therefore continues past the entries that it will return, without keeping further entries, until it reaches such a
// hard state.
type selection struct {
	meta           []byte
	after, through proto.Index
	bytesMax       uint64

	// at is the current position of the scan. begin is the position at the end of the entry with the index after.
	at, begin mark
	// prevTerm is the term of the entry with the index after, or 0 while the log as scanned so far ends before it.
	prevTerm proto.Term
	// last is the index of the last entry record.
	last  proto.Index
	found []foundEntry
	// overwritten means that the scan has seen entries being replaced.
	overwritten bool
}

type foundEntry struct {
	entry *raftpb.Entry
	// bytes is the total size of the found entries, up to and including this entry.
	bytes uint64
	end   mark
}

var (
	errOutOfPlace  = errors.New("the record is out of place")
	errOtherMember = errors.New("the segment belongs to another member")
	errStateFields = errors.New("a hard state without a term, or with the fields of an entry")
)

// scan processes the records of a segment from s.at on, until the selection is complete or the segment ends.
func (s *selection) scan(file disk.File, name string) error {
	scanner, err := newSegmentScanner(file, name, false)
	if err != nil {
		return err
	}
	scanner.offset = s.at.offset
	if scanner.offset > scanner.size {
		return scanner.damage("the segment has been truncated")
	}
	for !s.complete() {
		raw, frame, v, err := scanner.next()
		if err != nil || v != frameFound {
			return err
		}
		s.at.offset += frame
		if err := s.take(raw); errors.Is(err, ErrNotRetained) {
			return err
		} else if err != nil {
			return scanner.damage("%s record: %v", raw.kind, err)
		}
		scanner.advance(frame)
	}
	return nil
}

// take verifies and decodes one record. The checksum does not cover the record's type, so take also checks that the
// position and the content are plausible for that type.
func (s *selection) take(raw rawRecord) error {
	if (raw.kind == recordCRC) != (s.at.records == 0) || (raw.kind == recordMetadata) != (s.at.records == 1) {
		return errOutOfPlace
	}
	if !s.at.chained {
		s.at.crc, s.at.chained = raw.crc, true
	}
	s.at.records++
	s.at.crc = crc32.Update(s.at.crc, crcTable, raw.data)
	if s.at.crc != raw.crc {
		return errChecksum
	}
	switch raw.kind {
	case recordCRC:
		return nil
	case recordMetadata:
		if !bytes.Equal(raw.data, s.meta) {
			return errOtherMember
		}
		return nil
	case recordEntry:
		return s.entry(raw.data)
	case recordState:
		return s.hardState(raw.data)
	case recordSnapshot:
		return s.snapshot(raw.data)
	}
	return errOutOfPlace
}

func (s *selection) entry(data []byte) error {
	e, err := decodeEntry(data)
	if err != nil {
		return err
	}
	index := proto.Index(e.GetIndex())
	switch {
	case index <= s.at.commit:
		return errEntryCommitted
	case index < s.after:
		s.restart(index, 0)
		return nil
	case index == s.after:
		s.restart(index, proto.Term(e.GetTerm()))
		return nil
	case s.prevTerm == 0 || index > s.last+1:
		return ErrNotRetained
	}
	s.overwritten = s.overwritten || index <= s.last
	s.last = index
	s.found = s.found[:min(uint64(len(s.found)), uint64(index-s.after-1))]
	if !s.full() {
		end := s.at
		end.index, end.term = index, proto.Term(e.GetTerm())
		s.found = append(s.found, foundEntry{entry: e, bytes: s.bytes() + EntryBytes(e), end: end})
	}
	return nil
}

// restart discards the found entries, because the log as scanned so far ends at last, and last <= s.after.
func (s *selection) restart(last proto.Index, prevTerm proto.Term) {
	s.last, s.prevTerm, s.found = last, prevTerm, s.found[:0]
	s.begin = s.at
	s.begin.index, s.begin.term = last, prevTerm
}

func (s *selection) hardState(data []byte) error {
	hs, err := decodeHardState(data)
	if err != nil {
		return err
	}
	if hs.GetTerm() == 0 || len(hs.ProtoReflect().GetUnknown()) > 0 {
		return errStateFields
	}
	s.at.commit = proto.Index(hs.GetCommit())
	if s.at.commit > max(s.after, s.last) {
		return ErrNotRetained
	}
	return nil
}

// snapshot processes a snapshot record. A record beyond the commit index is a snapshot from a leader, which replaces
// the log. The hard state that commits such a record does not prove that the entry records before it were committed,
// so those entries are not returned.
func (s *selection) snapshot(data []byte) error {
	r, err := decodeSnapshotRecord(data)
	switch {
	case err != nil || r.Index <= s.at.commit:
		return err
	case r.Index > s.after:
		return ErrNotRetained
	case r.Index == s.after:
		s.restart(r.Index, r.Term)
	default:
		s.restart(r.Index, 0)
	}
	return nil
}

func (s *selection) bytes() uint64 {
	if len(s.found) == 0 {
		return 0
	}
	return s.found[len(s.found)-1].bytes
}

// foundUpTo is the index of the last entry found.
func (s *selection) foundUpTo() proto.Index { return s.after + proto.Index(len(s.found)) }

func (s *selection) full() bool {
	return len(s.found) > 0 && (s.bytes() >= s.bytesMax || s.foundUpTo() == s.through)
}

// complete reports whether enough entries were found and all of them are final.
func (s *selection) complete() bool {
	return s.full() && s.foundUpTo() <= max(s.at.commit, s.at.settled)
}

// end returns the position after the last entry of a complete selection.
func (s *selection) end() mark {
	end := s.found[len(s.found)-1].end
	if !s.overwritten {
		end.settled = max(end.settled, s.at.commit)
	}
	return end
}

func (s *selection) result() Committed {
	c := Committed{PrevTerm: s.prevTerm, Entries: make([]*raftpb.Entry, len(s.found))}
	for i := range s.found {
		c.Entries[i] = s.found[i].entry
	}
	return c
}
