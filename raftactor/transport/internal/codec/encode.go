// Package codec encodes and decodes the frames of etcd's peer streams. All integers are 8 bytes, big-endian.
//
// The "message" stream, and the head of a snapshot request, use one frame:
//
//	length, raftpb.Message
//
// The "msgapp" stream carries only MsgApp, in frames that start with a type byte:
//
//	0                                                 link heartbeat
//	1, count, count * (length, raftpb.Entry), commit  continues the previous append in the same term
//	2, length, raftpb.Message                         any other append
//
// Decoders allocate in proportion to the bytes received, never by a claimed length. Their results share no memory with
// the input.
package codec

import (
	"encoding/binary"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/actors"
)

// Kind is a kind of stream.
type Kind uint8

// The kinds of stream, and their number.
const (
	Messages Kind = iota
	Appends
	Kinds
)

// String returns the name of the kind in request paths.
func (k Kind) String() string {
	if k == Appends {
		return "msgapp"
	}
	return "message"
}

const (
	frameHeartbeat = 0
	frameEntries   = 1
	frameAppend    = 2

	integerBytes = 8
)

// position is the term and last index of the previous append. Both ends of a msgapp stream remember it.
type position struct{ term, index uint64 }

func positionAfter(m *raftpb.Message) position {
	if n := len(m.Entries); n > 0 {
		return position{m.GetTerm(), m.Entries[n-1].GetIndex()}
	}
	return position{m.GetTerm(), m.GetIndex()}
}

// Encoder encodes the frames of one stream.
type Encoder struct {
	Kind Kind
	last position
}

// Append appends the frame of m to buf. On an Appends stream m must be a MsgApp.
func (e *Encoder) Append(buf []byte, m *raftpb.Message) []byte {
	if e.Kind == Messages {
		return appendWithLength(buf, m)
	}
	if e.last != (position{m.GetTerm(), m.GetIndex()}) || m.GetLogTerm() != m.GetTerm() || len(m.GetContext()) > 0 {
		e.last = positionAfter(m)
		return appendWithLength(append(buf, frameAppend), m)
	}
	buf = binary.BigEndian.AppendUint64(append(buf, frameEntries), uint64(len(m.Entries)))
	for _, entry := range m.Entries {
		buf = appendWithLength(buf, entry)
	}
	e.last.index += uint64(len(m.Entries))
	return binary.BigEndian.AppendUint64(buf, m.GetCommit())
}

// AppendHeartbeat appends a link heartbeat to buf.
func (e *Encoder) AppendHeartbeat(buf []byte) []byte {
	if e.Kind == Appends {
		return append(buf, frameHeartbeat)
	}
	return appendWithLength(buf, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum()})
}

func appendWithLength(buf []byte, m pb.Message) []byte {
	start := len(buf)
	buf, err := pb.MarshalOptions{}.MarshalAppend(binary.BigEndian.AppendUint64(buf, 0), m)
	// raftpb has no strings and no required fields, so every value can be encoded.
	actors.Must(err == nil, "encode raft message: %v", err)
	binary.BigEndian.PutUint64(buf[start:], uint64(len(buf)-start-integerBytes))
	return buf
}
