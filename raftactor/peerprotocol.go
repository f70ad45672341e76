package raftactor

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/rafterr"
)

// The messages that the transport sends to the raft actor, beside receive.
type (
	// unreachable says that a message to a member was dropped. Lane Control; may be dropped.
	unreachable struct{ id proto.MemberID }

	// undelivered returns a MsgProp that provably did not arrive. Lane Normal; may be dropped.
	undelivered struct{ receive }

	// snapshotSent says how the sending of a snapshot ended. Lane Control; never dropped.
	snapshotSent struct {
		to        proto.MemberID
		delivered bool
	}

	// offerSnapshot is a MsgSnap whose database is durable and checked. Lane Control, one at a time. Answered exactly
	// once: true if raft installs it, and then the database file is no longer the sender's.
	offerSnapshot struct {
		message *raftpb.Message
		install *proto.Install
		taken   actors.Reply[bool]
	}
)

func (*unreachable) raftMessage()   {}
func (*snapshotSent) raftMessage()  {}
func (*offerSnapshot) raftMessage() {}

// Size is a fixed share.
func (*unreachable) Size() int   { return limits.MessageOverheadBytes }
func (*snapshotSent) Size() int  { return limits.MessageOverheadBytes }
func (*offerSnapshot) Size() int { return limits.MessageOverheadBytes }

// Abort says that raft never saw the snapshot.
func (m *offerSnapshot) Abort(err error) { m.taken.Fail(rafterr.FromRuntime(err)) }

// appendBytes is what the message counts against limits.InboxPeerBytesMax. Heartbeats, votes and responses count
// nothing.
func (m *receive) appendBytes() int64 {
	if m.message.GetType() != raftpb.MsgApp {
		return 0
	}
	return logentry.TotalBytes(m.message.GetEntries())
}
