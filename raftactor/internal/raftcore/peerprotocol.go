package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/rafterr"
)

// The messages that the transport sends to the raft actor, in addition to Receive.
type (
	// Unreachable reports that a message to a member was dropped. It is sent in lane Control, and may be dropped.
	Unreachable struct{ ID proto.MemberID }

	// Undelivered returns a MsgProp that provably did not arrive. It is sent in lane Normal, and may be dropped.
	Undelivered struct{ Receive }

	// SnapshotSent reports whether a snapshot was delivered. It is sent in lane Control, and never dropped.
	SnapshotSent struct {
		To        proto.MemberID
		Delivered bool
	}

	// OfferSnapshot offers raft a MsgSnap whose database is durable and has been checked. Offers are sent one at a time,
	// in the mailbox's priority lane, Control. Taken gets exactly one response. If that is true, raft installs the
	// snapshot, and the sender of the offer must leave the database file alone.
	OfferSnapshot struct {
		Message *raftpb.Message
		Install *proto.Install
		Taken   actors.Reply[bool]
	}
)

func (*Unreachable) raftMessage()   {}
func (*SnapshotSent) raftMessage()  {}
func (*OfferSnapshot) raftMessage() {}

// Abort fails an offer that raft never saw.
func (m *OfferSnapshot) Abort(err error) { m.Taken.Fail(rafterr.FromRuntime(err)) }

// AppendBytes returns the size with which the message counts against limits.InboxPeerBytesMax. That is the size of
// the entries for a MsgApp, and 0 for heartbeats, votes, responses and all other messages.
func (m *Receive) AppendBytes() int64 {
	if m.Message.GetType() != raftpb.MsgApp {
		return 0
	}
	return logentry.TotalBytes(m.Message.GetEntries())
}
