package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// Raft takes two logs for equal if their terms are. But every founding and every restore begins with the same terms. So
// m3, back with the volume of an earlier founding, would append m1's entries to other data, or lose its data to m1's
// snapshot. With its longer log it could even be elected, and do the same to m1 and m2.
//
// Members therefore compare their data first, and raft exchanges no entries, votes or read indexes with a peer that is
// not admitted. To raft those are lost messages. Three kinds pass, because they change nobody's data by themselves:
//
//   - Heartbeats go out. They tell a sole voter of a leader that it does not know (unknownleader.go).
//   - Requests for votes go out, so that the answer of a peer that cannot be dialled shows that it runs.
//   - An unchecked peer's proposals come in. It may have admitted this member a moment earlier, and a lost proposal
//     would keep its caller waiting for the request timeout.
//
// A peer that is too far behind to be compared gets entries, but no read index, no vote and no follower. If it is
// sound, it needs none of those before it has caught up.

func (c *Core) dataStatus(id uint64) proto.PeerDataStatus {
	if c.cfg.Standing == nil {
		return proto.PeerAdmitted
	}
	return c.cfg.Standing(proto.MemberID(id))
}

// admitsFrom reports whether raft may see a peer's message.
func (c *Core) admitsFrom(m *raftpb.Message) bool {
	switch c.dataStatus(m.GetFrom()) {
	case proto.PeerAdmitted:
		return true
	case proto.PeerUnchecked:
		c.emit(NoteUnchecked{proto.MemberID(m.GetFrom())})
		return m.GetType() == raftpb.MsgProp
	case proto.PeerFarBehind:
		return m.GetType() != raftpb.MsgReadIndex && !asksForVote(m) && !sentByLeader(m)
	case proto.PeerDiffers:
	}
	return false
}

// admitsTo reports whether a message may go to its peer.
func (c *Core) admitsTo(m *raftpb.Message) bool {
	return c.talksTo(m.GetTo()) || m.GetType() == raftpb.MsgHeartbeat || asksForVote(m)
}

// talksTo reports whether every kind of message may go to a peer. Proposals wait for that, since one that is dropped
// would keep its caller waiting for the request timeout.
func (c *Core) talksTo(id uint64) bool {
	dataStatus := c.dataStatus(id)
	return dataStatus == proto.PeerAdmitted || dataStatus == proto.PeerFarBehind
}

func asksForVote(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgPreVote || m.GetType() == raftpb.MsgVote
}

// NoteUnchecked says that a peer runs whose data has not been compared.
type NoteUnchecked struct{ Peer proto.MemberID }

func (NoteUnchecked) effect() {}
