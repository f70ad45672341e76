package continuous

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// Segment describes an object that holds the raft entries with After < index <= Last. A segment without entries records
// that nothing has changed.
type Segment struct {
	Number uint64      `json:"number"`
	After  proto.Index `json:"after"`
	Last   proto.Index `json:"last"`
	// LastTerm and Anchor let a member check that the chain's entries are the same as those in its own WAL.
	LastTerm proto.Term `json:"last_term"`
	Anchor   Anchor     `json:"anchor"`
	// End is the latest restore point at or before the entry Last whose revision and time the writer knew.
	End RestorePoint `json:"end"`
	// LogBytes is the size of the chain's segments up to this one, before compression.
	LogBytes int64 `json:"log_bytes"`
	// Final marks the last segment that a member writes when it stops. Another member then takes over at once.
	Final bool `json:"final,omitempty"`
	// Gap is the reason why the previous chain could not be continued. Only a chain's first segment has it.
	Gap string `json:"gap,omitempty"`
	// Loss is set while the writer knows that restore points have vanished from the backup.
	Loss *Loss `json:"loss,omitempty"`
	// Run and Origin are nil in segments of version 0.2.
	Run    *RunHeader `json:"run,omitempty"`
	Origin *Origin    `json:"origin,omitempty"`
}

// Anchor identifies the last raft entry that holds a request. Request IDs derive from the clock, so two clusters have
// different anchors even if they have the same cluster ID, index and term.
type Anchor struct {
	Index   proto.Index     `json:"index"`
	Request proto.RequestID `json:"request,string"`
	Bytes   int             `json:"bytes"`
}

// Entry is a committed raft entry.
type Entry struct {
	*raftpb.Entry
	// Time is when the writer had applied the entry. The entry was committed at or before that time.
	Time time.Time
}

// Add appends an entry to the payload of a segment.
func (b *Builder) Add(e Entry) error {
	var scratch [4 * binary.MaxVarintLen64]byte
	head := binary.AppendUvarint(scratch[:0], e.GetTerm())
	head = binary.AppendUvarint(head, uint64(e.GetType()))
	head = binary.AppendVarint(head, e.Time.UnixMilli()-b.entryTime)
	head = binary.AppendUvarint(head, uint64(len(e.GetData())))
	b.entryTime = e.Time.UnixMilli()
	if _, err := b.Write(head); err != nil {
		return err
	}
	_, err := b.Write(e.GetData())
	return err
}

// record is an entry as it is stored.
type record struct {
	term, kind uint64
	elapsed    int64
	data       []byte
}

var errRecord = errors.New("an entry is cut off")

func cutRecord(plain []byte) (r record, rest []byte, err error) {
	var fields [4]uint64
	for i := range fields {
		var n int
		fields[i], n = binary.Uvarint(plain)
		if n <= 0 {
			return r, nil, errRecord
		}
		plain = plain[n:]
	}
	size := fields[3]
	if size > uint64(len(plain)) {
		return r, nil, errRecord
	}
	if fields[1] > uint64(raftpb.EntryConfChangeV2) {
		return r, nil, fmt.Errorf("an entry has the unknown type %d", fields[1])
	}
	elapsed := int64(fields[2]>>1) ^ -int64(fields[2]&1) // zigzag
	return record{fields[0], fields[1], elapsed, plain[:size:size]}, plain[size:], nil
}

// checkEntries verifies that the payload plain holds exactly the entries after s.After, up to s.Last.
func (s *Segment) checkEntries(plain []byte) (err error) {
	index := s.After
	for ; len(plain) > 0; index++ {
		if _, plain, err = cutRecord(plain); err != nil {
			return err
		}
	}
	if index != s.Last {
		return fmt.Errorf("its entries end at %d and not at %d", index, s.Last)
	}
	return nil
}

// Batch is a segment that has passed all checks.
type Batch struct {
	*Header
	plain []byte
	// skip is the index of the last entry that the base backup already contains.
	skip proto.Index
}

// Entries yields the segment's entries that the base backup does not contain. Their data shares the segment's memory.
func (b *Batch) Entries() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		var millis int64
		for plain, index := b.plain, b.Segment.After+1; len(plain) > 0; index++ {
			r, rest, _ := cutRecord(plain) // cannot fail, because checkEntries has passed
			plain, millis = rest, millis+r.elapsed
			if index <= b.skip {
				continue
			}
			e := &raftpb.Entry{Index: new(uint64(index)), Term: new(r.term), Type: new(raftpb.EntryType(r.kind)),
				Data: r.data}
			if !yield(Entry{e, time.UnixMilli(millis)}) {
				return
			}
		}
	}
}
