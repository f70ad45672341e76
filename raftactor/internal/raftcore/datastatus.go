package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// Raft assumes that two logs are equal if their indexes and terms are. But every bootstrap and every restore begins
// with the same terms. Suppose m3 comes back with its volume from an earlier bootstrap of the cluster. m3 would
// append m1's entries to different data, or lose its data to m1's snapshot. If its log is longer, m3 could even be
// elected, and do the same to m1 and m2.
//
// Members therefore compare their data first. Raft exchanges no entries, votes or read indexes with a peer that this
// comparison has not admitted. To raft, the messages look lost. Three kinds of message pass anyway, because they
// change nobody's data by themselves:
//   - Heartbeats are sent. From them, a sole voter learns of a leader that is not in its membership
//     (unknownleader.go).
//   - Vote requests are sent. If a peer cannot be dialled, its response shows that it is running.
//   - Proposals are accepted from a peer whose data has not been compared yet. That peer may have admitted this member
//     a moment earlier, and a lost proposal would keep its caller waiting for the request timeout.
//
// A peer that is too far behind to be compared gets entries. But this member gives it no read index and no vote, and
// does not follow it as a leader. A healthy peer needs none of those before it has caught up.

func (c *Core) dataStatus(id uint64) proto.PeerDataStatus {
	if c.cfg.Standing == nil {
		return proto.PeerAdmitted
	}
	return c.cfg.Standing(proto.MemberID(id))
}

// admitsFrom reports whether a peer's message may be passed to raft, given the status of that peer's data.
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

// admitsTo reports whether a message may be sent, given the status of the receiver's data.
func (c *Core) admitsTo(m *raftpb.Message) bool {
	return c.talksTo(m.GetTo()) || m.GetType() == raftpb.MsgHeartbeat || asksForVote(m)
}

// talksTo reports whether every kind of message may be sent to a peer. That is so once a comparison has found that the
// peer's data matches this member's, or that the peer is too far behind to be compared. A follower holds its proposals
// until this is true for the leader, because a dropped proposal would keep its caller waiting for the request timeout.
func (c *Core) talksTo(id uint64) bool {
	dataStatus := c.dataStatus(id)
	return dataStatus == proto.PeerAdmitted || dataStatus == proto.PeerFarBehind
}

func asksForVote(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgPreVote || m.GetType() == raftpb.MsgVote
}

// NoteUnchecked reports that a message has arrived from a peer whose data has not been compared with this member's.
type NoteUnchecked struct{ Peer proto.MemberID }

func (NoteUnchecked) effect() {}
