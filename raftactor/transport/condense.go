package transport

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Condense returns fewer messages with the same effect, because the pipeline needs one HTTP request for each message.
// It drops messages that a later message makes obsolete, and joins proposals and consecutive appends. It does not
// modify its input messages, and keeps the order within each message type. It is exported for the simulator.
func Condense(messages []*raftpb.Message) (kept []*raftpb.Message) {
	latest := map[raftpb.MessageType]int{}
	for _, m := range messages {
		if i, found := latest[m.GetType()]; found {
			if both := combine(kept[i], m); both != nil {
				kept[i] = both
				continue
			}
		}
		latest[m.GetType()] = len(kept)
		kept = append(kept, m)
	}
	return kept
}

// combine returns one message that replaces two messages of the same type, or nil if both are needed. Messages of
// different terms are never combined. That matters for proposals. A MsgProp with a Term may be appended only in that
// term, because its sender repeats it in a later term. Under another Term, the write could be applied twice.
func combine(first, next *raftpb.Message) *raftpb.Message {
	if first.GetFrom() != next.GetFrom() || first.GetTerm() != next.GetTerm() {
		return nil
	}
	switch kind := next.GetType(); {
	case kind == raftpb.MsgHeartbeat:
		return next // the newer context covers all read index rounds that are still open
	case kind == raftpb.MsgHeartbeatResp && (len(next.GetContext()) > 0 || len(first.GetContext()) == 0) &&
		first.GetRejectHint() == next.GetRejectHint(): // RejectHint distinguishes placement's pings from its pongs
		return next
	case kind == raftpb.MsgAppResp && !first.GetReject() && !next.GetReject() && next.GetIndex() >= first.GetIndex():
		return next
	case kind == raftpb.MsgApp && next.GetIndex() == first.GetIndex()+uint64(len(first.GetEntries())),
		kind == raftpb.MsgProp && len(next.GetEntries()) > 0:
		return &raftpb.Message{Type: first.Type, To: first.To, From: first.From, Term: first.Term, Index: first.Index,
			LogTerm: first.LogTerm, Commit: next.Commit, Reject: first.Reject, Context: first.Context,
			Entries: slices.Concat(first.GetEntries(), next.GetEntries())}
	}
	return nil
}
