package codec

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	pb "google.golang.org/protobuf/proto"
)

// Field numbers of raftpb.Message.
const (
	fieldEntries   = 7
	fieldResponses = 14
)

// Unmarshal decodes one message with at most entriesMax entries, and discards unknown fields. A message that has the
// Responses field is malformed: the nested messages could hide further entries, and raft uses the field only within a
// member.
func Unmarshal(data []byte) (*raftpb.Message, error) {
	entries := 0
	for rest := data; len(rest) > 0; {
		field, wireType, n := protowire.ConsumeField(rest)
		if n < 0 || field == fieldResponses && wireType == protowire.BytesType {
			return nil, fmt.Errorf("%w: a field is truncated or invalid", ErrMalformed)
		}
		if field == fieldEntries {
			entries++
		}
		rest = rest[n:]
	}
	if entries > entriesMax {
		return nil, errTooManyEntries
	}
	m := new(raftpb.Message)
	return m, unmarshal(data, m)
}

// unmarshal decodes data into a newly allocated message. It does not reset the message first.
func unmarshal(data []byte, into pb.Message) error {
	if err := (pb.UnmarshalOptions{DiscardUnknown: true, Merge: true}).Unmarshal(data, into); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return nil
}
