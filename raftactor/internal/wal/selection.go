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
	// settled is the index up to which an earlier scan has shown that no entry after the position is overwritten.
	settled proto.Index
	// index and term identify the entry that ends here.
	index proto.Index
	term  proto.Term
}

// selection picks the committed entries after an index out of a stream of records.
//
// An entry record proves nothing by itself: a later leader may overwrite it, or its snapshot may replace the whole log.
// It is final once a hard state commits its index. The scan therefore continues past the entries that it returns,
// without keeping what it passes, until it meets such a hard state.
type selection struct {
	meta           []byte
	after, through proto.Index
	bytesMax       uint64

	// at is the position of the scan, and begin the position behind the entry at after.
	at, begin mark
	// prevTerm is the term at after, or 0 while the log as scanned does not reach it.
	prevTerm proto.Term
	// last is the index of the last entry record.
	last  proto.Index
	found []foundEntry
	// overwritten means that the scan has seen entries being replaced.
	overwritten bool
}

type foundEntry struct {
	entry *raftpb.Entry
	// bytes is the size of the found entries up to this one.
	bytes uint64
	end   mark
}

var (
	errOutOfPlace  = errors.New("the record is out of place")
	errOtherMember = errors.New("the segment belongs to another member")
	errStateFields = errors.New("a hard state without a term, or with the fields of an entry")
)

// scan takes the records of a segment from s.at on, until the selection is complete or the segment ends.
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

// take verifies and decodes one record. The checksum does not cover the type, so each type is checked for plausibility.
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

// restart discards what was found, because the log now ends at last, which is not beyond s.after.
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

// snapshot takes a snapshot record. One that is ahead of the commit index came from a leader, and the hard state that
// commits it says nothing about the entries before it.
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
