package transport

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Condense returns fewer messages with the same effect, because each costs the pipeline a request. It drops those that
// a later one makes stale, and joins proposals and consecutive appends. It changes no message, and keeps the order
// within each type. It is exported for the simulator.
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

// combine returns one message for two of the same type, or nil if both are needed. Proposals of different terms stay
// apart: a write that reached the log in another term than its own could be applied twice.
func combine(first, next *raftpb.Message) *raftpb.Message {
	if first.GetFrom() != next.GetFrom() || first.GetTerm() != next.GetTerm() {
		return nil
	}
	switch kind := next.GetType(); {
	case kind == raftpb.MsgHeartbeat:
		return next // its context stands for all read rounds that are still open
	case kind == raftpb.MsgHeartbeatResp && (len(next.GetContext()) > 0 || len(first.GetContext()) == 0) &&
		first.GetRejectHint() == next.GetRejectHint(): // which tells placement's pings from its pongs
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
