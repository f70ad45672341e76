package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/rafterr"
)

// The messages that the transport sends to the raft actor, beside Receive.
type (
	// Unreachable says that a message to a member was dropped. Lane Control; may be dropped.
	Unreachable struct{ ID proto.MemberID }

	// Undelivered returns a MsgProp that provably did not arrive. Lane Normal; may be dropped.
	Undelivered struct{ Receive }

	// SnapshotSent says how the sending of a snapshot ended. Lane Control; never dropped.
	SnapshotSent struct {
		To        proto.MemberID
		Delivered bool
	}

	// OfferSnapshot is a MsgSnap whose database is durable and checked. Lane Control, one at a time. Answered exactly
	// once: true if raft installs it, and then the database file is no longer the sender's.
	OfferSnapshot struct {
		Message *raftpb.Message
		Install *proto.Install
		Taken   actors.Reply[bool]
	}
)

func (*Unreachable) raftMessage()   {}
func (*SnapshotSent) raftMessage()  {}
func (*OfferSnapshot) raftMessage() {}

// Abort says that raft never saw the snapshot.
func (m *OfferSnapshot) Abort(err error) { m.Taken.Fail(rafterr.FromRuntime(err)) }

// AppendBytes is what the message counts against limits.InboxPeerBytesMax. Heartbeats, votes and responses count
// nothing.
func (m *Receive) AppendBytes() int64 {
	if m.Message.GetType() != raftpb.MsgApp {
		return 0
	}
	return logentry.TotalBytes(m.Message.GetEntries())
}
