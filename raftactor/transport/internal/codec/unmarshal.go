package codec

import (
	"bytes"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	pb "google.golang.org/protobuf/proto"
)

// Field numbers of raftpb.Message.
const (
	fieldType       = 1
	fieldTo         = 2
	fieldFrom       = 3
	fieldTerm       = 4
	fieldLogTerm    = 5
	fieldIndex      = 6
	fieldEntries    = 7
	fieldCommit     = 8
	fieldSnapshot   = 9
	fieldReject     = 10
	fieldRejectHint = 11
	fieldContext    = 12
	fieldVote       = 13
)

// Field numbers of raftpb.Entry.
const (
	fieldEntryType  = 1
	fieldEntryTerm  = 2
	fieldEntryIndex = 3
	fieldEntryData  = 4
)

// message holds a raftpb.Message and the targets of its pointer fields in one allocation.
type message struct {
	raftpb.Message
	to, from, term, logTerm, index, commit, rejectHint, vote uint64

	kind   raftpb.MessageType
	reject bool
}

// entry does the same for a raftpb.Entry.
type entry struct {
	raftpb.Entry
	term, index uint64
	kind        raftpb.EntryType
}

// Unmarshal decodes one message. Unlike the protobuf library it bounds the number of entries and does not allocate for
// each integer. It discards unknown fields, and Responses, which raft uses only within a member.
func Unmarshal(data []byte) (*raftpb.Message, error) {
	m := new(message)
	if err := scan(data, m.set, m.setBytes); err != nil {
		return nil, err
	}
	return &m.Message, nil
}

func (m *message) set(field protowire.Number, v uint64) {
	switch field {
	case fieldType:
		m.kind, m.Type = raftpb.MessageType(v), &m.kind
	case fieldTo:
		m.to, m.To = v, &m.to
	case fieldFrom:
		m.from, m.From = v, &m.from
	case fieldTerm:
		m.term, m.Term = v, &m.term
	case fieldLogTerm:
		m.logTerm, m.LogTerm = v, &m.logTerm
	case fieldIndex:
		m.index, m.Index = v, &m.index
	case fieldCommit:
		m.commit, m.Commit = v, &m.commit
	case fieldReject:
		m.reject, m.Reject = v != 0, &m.reject
	case fieldRejectHint:
		m.rejectHint, m.RejectHint = v, &m.rejectHint
	case fieldVote:
		m.vote, m.Vote = v, &m.vote
	}
}

func (m *message) setBytes(field protowire.Number, data []byte) error {
	switch field {
	case fieldEntries:
		return m.addEntry(data)
	case fieldContext:
		m.Context = bytes.Clone(data)
	case fieldSnapshot:
		if m.Snapshot == nil {
			m.Snapshot = new(raftpb.Snapshot)
		}
		if err := (pb.UnmarshalOptions{Merge: true, DiscardUnknown: true}).Unmarshal(data, m.Snapshot); err != nil {
			return fmt.Errorf("%w: snapshot: %w", ErrMalformed, err)
		}
	}
	return nil
}

func (m *message) addEntry(data []byte) error {
	if len(m.Entries) == entriesMax {
		return errTooManyEntries
	}
	e := new(entry)
	m.Entries = append(m.Entries, &e.Entry)
	return scan(data, e.set, e.setBytes)
}

func (e *entry) set(field protowire.Number, v uint64) {
	switch field {
	case fieldEntryType:
		e.kind, e.Type = raftpb.EntryType(v), &e.kind
	case fieldEntryTerm:
		e.term, e.Term = v, &e.term
	case fieldEntryIndex:
		e.index, e.Index = v, &e.index
	}
}

func (e *entry) setBytes(field protowire.Number, data []byte) error {
	if field == fieldEntryData {
		e.Data = bytes.Clone(data)
	}
	return nil
}

// scan passes the varint and length-delimited fields of a protobuf message to the two functions and skips the others.
func scan(data []byte, varint func(protowire.Number, uint64), delimited func(protowire.Number, []byte) error) error {
	for len(data) > 0 {
		field, wireType, n := protowire.ConsumeTag(data)
		if n < 0 || !field.IsValid() {
			return fmt.Errorf("%w: invalid field tag", ErrMalformed)
		}
		data = data[n:]
		switch wireType {
		case protowire.VarintType:
			var v uint64
			v, n = protowire.ConsumeVarint(data)
			varint(field, v)
		case protowire.BytesType:
			var v []byte
			v, n = protowire.ConsumeBytes(data)
			if err := delimited(field, v); err != nil {
				return err
			}
		default:
			n = protowire.ConsumeFieldValue(field, wireType, data)
		}
		if n < 0 {
			return fmt.Errorf("%w: field %d is truncated or invalid", ErrMalformed, field)
		}
		data = data[n:]
	}
	return nil
}
