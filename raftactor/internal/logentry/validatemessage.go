package logentry

import (
	"encoding/json"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/v2request"
	"troupe/raftactor/internal/wal"
)

// contextBytesMax bounds the context of a vote, heartbeat or read round. Members send at most 16 bytes.
const contextBytesMax = 256

// ValidateMessage rejects a peer's message that no correct member would send. The raft library trusts its input, and
// can panic on such a message. This is no defence against a malicious peer, because a well-formed message with false
// content is accepted. ValidateMessage may remove unknown fields from the entries of a proposal; see admitRequest.
func ValidateMessage(m *raftpb.Message, self proto.MemberID) error {
	if err := validateEnvelope(m, self); err != nil {
		return err
	}
	entries := m.GetEntries()
	if m.GetSnapshot().GetMetadata().GetIndex() != 0 || len(m.GetSnapshot().GetData()) > 0 {
		return errors.New("it carries a snapshot without a database")
	}
	switch m.GetType() {
	case raftpb.MsgProp:
		return validateProposals(entries)
	case raftpb.MsgApp:
		return validateAppend(m)
	case raftpb.MsgReadIndex, raftpb.MsgReadIndexResp:
		if len(entries) != 1 || len(entries[0].GetData()) > contextBytesMax {
			return errors.New("it does not name one read round")
		}
		return nil
	case raftpb.MsgHeartbeatResp:
		if n := len(m.GetContext()); n != 0 && n != 8 {
			return fmt.Errorf("its context has %d bytes", n)
		}
	case raftpb.MsgHeartbeat, raftpb.MsgAppResp, raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgPreVote,
		raftpb.MsgPreVoteResp, raftpb.MsgTimeoutNow, raftpb.MsgTransferLeader:
	default:
		return errors.New("members do not send this type to each other")
	}
	if len(entries) > 0 {
		return errors.New("this type carries no entries")
	}
	return nil
}

// validateEnvelope checks a message's sender, receiver and term. The sender may be this member itself only for a
// MsgReadIndex, or for a MsgProp without a term, because a former leader may relay those back to their sender. A
// MsgProp with a term is meant only for the leader of that term, and is never relayed.
func validateEnvelope(m *raftpb.Message, self proto.MemberID) error {
	relayed := m.GetType() == raftpb.MsgProp && m.GetTerm() == 0 || m.GetType() == raftpb.MsgReadIndex
	switch from := m.GetFrom(); {
	case m.GetTo() != uint64(self):
		return fmt.Errorf("it is addressed to member %x", m.GetTo())
	case from == raft.None || raft.IsLocalMsgTarget(from) || from == uint64(self) && !relayed:
		return errors.New("its sender is not a peer")
	case relayed != (m.GetTerm() == 0):
		return fmt.Errorf("this type cannot have term %d", m.GetTerm())
	case len(m.GetContext()) > contextBytesMax || len(m.GetResponses()) > 0:
		return errors.New("it has an oversized context or nested messages")
	}
	return nil
}

// validateAppend checks that a MsgApp's entries directly follow the message's Index and LogTerm, and that their terms,
// types and total size are valid.
func validateAppend(m *raftpb.Message) error {
	if bytes := TotalBytes(m.GetEntries()); bytes > wal.RecordBytesMax {
		return fmt.Errorf("its entries take %d bytes", bytes)
	}
	index, term := m.GetIndex(), m.GetLogTerm()
	if (index == 0) != (term == 0) {
		return fmt.Errorf("entry %d cannot have term %d", index, term)
	}
	for _, e := range m.GetEntries() {
		if e.GetIndex() != index+1 || e.GetTerm() < max(term, 1) || e.GetTerm() > m.GetTerm() {
			return fmt.Errorf("entry %d of term %d cannot follow entry %d of term %d", e.GetIndex(), e.GetTerm(), index, term)
		}
		if e.GetType() != raftpb.EntryNormal && !IsConfChange(e) {
			return fmt.Errorf("entry %d has type %v", e.GetIndex(), e.GetType())
		}
		index, term = e.GetIndex(), e.GetTerm()
	}
	return nil
}

// validateProposals rejects forwarded entries that cannot be decoded or stored. Once in the log, such an entry would
// stop every member at every start.
func validateProposals(entries []*raftpb.Entry) error {
	if len(entries) == 0 {
		return errors.New("it proposes nothing")
	}
	var r etcdserverpb.InternalRaftRequest
	for _, e := range entries {
		old, isV2 := v2request.Decode(e.GetData())
		switch {
		case len(e.GetData()) > limits.EntryBytesMax:
			return fmt.Errorf("it proposes an entry of %d bytes", len(e.GetData()))
		case IsConfChange(e):
			if err := validateProposedChange(e.GetData()); err != nil {
				return err
			}
		case e.GetType() != raftpb.EntryNormal:
			return fmt.Errorf("it proposes an entry of type %v", e.GetType())
		case isV2:
			if err := validateV2(old); err != nil {
				return err
			}
		default:
			if err := admitRequest(e, &r); err != nil {
				return err
			}
		}
	}
	return nil
}

func validateProposedChange(data []byte) error {
	var change raftpb.ConfChange
	if err := pb.Unmarshal(data, &change); err != nil {
		return fmt.Errorf("it proposes a membership change that cannot be decoded: %w", err)
	}
	switch change.GetType() {
	case raftpb.ConfChangeRemoveNode:
		return nil
	case raftpb.ConfChangeAddNode, raftpb.ConfChangeAddLearnerNode, raftpb.ConfChangeUpdateNode:
		var member membership.MemberContext
		if json.Unmarshal(change.GetContext(), &member) != nil || uint64(member.ID) != change.GetNodeId() {
			return errors.New("it proposes a membership change that does not describe its member")
		}
		return nil
	}
	return fmt.Errorf("it proposes a membership change of type %d", change.GetType())
}

// ValidateSnapshot refuses a MsgSnap that no member would send.
func ValidateSnapshot(m *raftpb.Message, self proto.MemberID) error {
	meta := m.GetSnapshot().GetMetadata()
	if m.GetType() != raftpb.MsgSnap || meta.GetIndex() == 0 || meta.GetTerm() == 0 || meta.GetTerm() > m.GetTerm() ||
		len(meta.GetConfState().GetVoters()) == 0 {
		return errors.New("it does not name an index, a term up to its own, and the voters")
	}
	return validateEnvelope(m, self)
}
