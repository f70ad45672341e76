package raftcore

import (
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/forwarding"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/walactor"
)

// Message is anything the raft actor understands. Only this package can add to it.
//
// Lane Control holds what raft must hear to go on: ticks, completions of the disk and the store, conf changes,
// checkpoints, replication, and what the member proposes of its own accord. Lane Normal holds reads and proposals,
// forwarded ones too, and is refused when it is full (actors.ErrFull), which a client sees as ErrTooManyRequests. A
// turn takes many messages, control first. Nothing is coalesced but ticks; nothing in Control but messages of members
// may be dropped.
//
// Requests and messages that carry entries are actors.Sized. The others are bounded by their number.
type Message interface{ raftMessage() }

// Propose asks for a request to become an entry. Sent by any goroutine that is not raft, lane Normal; what is bound to
// a term, which is never a client's, in lane Control, where clients cannot crowd it out. Answered exactly once: refused
// here (ErrTooManyRequests, ErrDiskStalled, ErrNoSpace, ErrNotLeader, ErrTimeout, ErrStopped), or with the store's
// result after the entry was published.
type Propose struct {
	ID      uint64
	Request *etcdserverpb.InternalRaftRequest
	// Entry holds the encoded request; nil once raft has it.
	Entry  *raftpb.Entry
	Answer proto.Answer
	// Term is the only term in which the request may be proposed, and only by a leader; 0: any, by anyone.
	Term proto.Term
	// change says what a conf change does; nil for a request.
	change *MemberChange

	// The rest belongs to the raft actor.

	// data is the encoded request, by which its entry is recognised.
	data                  []byte
	use                   walactor.Use
	since, deadline, size int
	done                  bool
	// attemptTerm is the only term in which the copy that is under way can be appended; 0: any, or it is not repeated.
	attemptTerm proto.Term

	// Caller, unless it is nil, may leave. The proposal is then dropped if it is still in this member (abandon.go).
	Caller forwarding.Caller
	// Tracked says that the sender bounds its requests itself.
	Tracked bool
	// Reserved becomes proto.Command.Reserved.
	Reserved int
	// HandedOver is when the actor gave the entry to apply. The core does not use it.
	HandedOver time.Time
}

// Transfer asks this member, which must lead, to hand leadership over. Sent by any goroutine that is not raft, lane
// Normal. Answered exactly once: when the other one leads, or with ErrNotLeader, ErrBadTransferee, ErrTooManyRequests,
// ErrTransferTimeout, ErrStopped.
type Transfer struct {
	To     proto.MemberID
	Answer transferAnswer
	// ToSuccessor leaves the choice of To to raft. Sent in lane Control, by a member that stops.
	ToSuccessor bool
	// deadline is the tick at which it is given up, set by raft.
	deadline int
}

// transferAnswer is the right to answer one transfer once. actors.Reply[struct{}] implements it.
type transferAnswer interface {
	Send(struct{})
	Fail(error)
}

// Read asks for an index at which a read is linearizable. Sent by any goroutine that is not raft, lane Normal. Answered
// exactly once: with the index of a round that started after the read arrived, or with ErrTimeout, ErrDiskStalled,
// ErrTooManyRequests, ErrStopped.
type Read struct {
	Answer readAnswer
	// Quiet says that nobody depends on the read. Its delay or failure is then neither counted nor logged.
	Quiet bool
	// since is the tick of arrival, set by raft.
	since int
}

// readAnswer is the right to answer one read once. actors.Reply[proto.Index] implements it.
type readAnswer interface {
	Send(proto.Index)
	Fail(error)
}

// Receive is a message of another member. Sent by the transport; proposals in lane Normal, the rest in Control. May be
// dropped.
type Receive struct{ Message *raftpb.Message }

// Tick says that count tick intervals have passed. Made by the mailbox out of the signals of the system's timer.
type Tick struct{ Count int }

// Persisted says that all appends numbered up to UpTo are durable, and how much the log surely takes behind them. Sent
// by wal, lane Control, in order, never dropped; again with the same number when only the room has changed.
type Persisted struct {
	UpTo uint64
	Room walactor.FreeSpace
}

// SnapshotSaved says that the snapshot at index is durable and counts at the next start. Sent by wal, lane Control.
type SnapshotSaved struct{ Index proto.Index }

// SnapshotFailed says that the disk had no room for the snapshot at index, and that nothing has changed. Sent by wal,
// lane Control.
type SnapshotFailed struct{ Index proto.Index }

// Published says that the store has published all entries up to index. Sent by store, lane Control, rising, never
// dropped: raft's applied index follows it, and so does the credit for the next batch.
type Published struct{ Index proto.Index }

// ConfChanged is the effective form of the conf change at index: as proposed, or without a node if it was refused.
// Sent by apply, lane Control, before the batch with that entry goes to the store. raft's configuration changes in this
// turn; its applied index moves past the entry only afterwards. Err and Result answer the waiter of this member, once
// the applied index has moved.
type ConfChanged struct {
	Index  proto.Index
	Change *raftpb.ConfChange
	Err    error
	Result *proto.Result
}

// MembersChanged is the membership after the last entry that apply has executed. Sent by apply, lane Control, when it
// has changed, before the batch goes to the store: what is checked before a change is proposed is checked against it.
type MembersChanged struct{ Membership *proto.Membership }

// HoldSnapshots stops or resumes this member's own snapshots. Sent by apply, lane Control, before the batch goes to the
// store, and so before its checkpoint.
type HoldSnapshots struct{ Held bool }

// Checkpointed says that the file durably holds everything up to index. Sent by backend, lane Control.
type Checkpointed struct {
	Index      proto.Index
	Term       proto.Term
	Membership *proto.Membership
}

// ConfirmCommit asks for done to run once a hard state with commit >= index is durable (rule 4.5). Sent by backend,
// lane Control. Passed on to wal, which runs done in its own turn; done must only tell.
type ConfirmCommit struct {
	Index proto.Index
	Done  func(error)
}

// PassSnapshot asks for done to run once a snapshot at or above index is durable, so that no start reads the log up to
// index any more. One is taken for it as soon as the file holds the index. Sent by backend, lane Control; at most
// limits.SnapshotsAskedMax wait. Answered exactly once, in raft's turn; done must only tell.
type PassSnapshot struct {
	Index proto.Index
	Done  func(error)
}

func (*Propose) raftMessage()        {}
func (*Read) raftMessage()           {}
func (*Receive) raftMessage()        {}
func (*Tick) raftMessage()           {}
func (*Persisted) raftMessage()      {}
func (*SnapshotSaved) raftMessage()  {}
func (*SnapshotFailed) raftMessage() {}
func (*Published) raftMessage()      {}
func (*ConfChanged) raftMessage()    {}
func (*MembersChanged) raftMessage() {}
func (*HoldSnapshots) raftMessage()  {}
func (*Transfer) raftMessage()       {}
func (*Checkpointed) raftMessage()   {}
func (*ConfirmCommit) raftMessage()  {}
func (*PassSnapshot) raftMessage()   {}

// Size counts the encoded request, which the decoded one shares most of its bytes with.
func (m *Propose) Size() int { return len(m.Entry.GetData()) + limits.MessageOverheadBytes }

// Size is a fixed share.
func (*Read) Size() int { return limits.MessageOverheadBytes }

// Size counts the entries.
func (m *Receive) Size() int {
	return limits.MessageOverheadBytes + int(logentry.TotalBytes(m.Message.GetEntries()))
}

// Size is a fixed share.
func (*Transfer) Size() int { return limits.MessageOverheadBytes }

// Abort answers the proposal. It was not proposed, but its sender cannot know.
func (m *Propose) Abort(err error) { m.Answer.Fail(rafterr.FromRuntime(err)) }

// Abort answers the read.
func (m *Read) Abort(err error) { m.Answer.Fail(rafterr.FromRuntime(err)) }

// Abort answers the transfer.
func (m *Transfer) Abort(err error) { m.Answer.Fail(rafterr.FromRuntime(err)) }

// Abort tells the asker that nothing is confirmed.
func (m *ConfirmCommit) Abort(err error) { m.Done(rafterr.FromRuntime(err)) }

// Abort tells the asker that there will be none.
func (m *PassSnapshot) Abort(err error) { m.Done(rafterr.FromRuntime(err)) }

// ApplyWork is the one message of the apply actor: committed entries, in order and without gaps across messages, none
// at or below the index at which the store started. Sent by raft; at most limits.BatchesOutstandingMax are not yet
// published. Waiters has one element per entry, nil where nobody on this member waits, or is nil when nobody waits at
// all.
type ApplyWork struct {
	Entries []*raftpb.Entry
	Waiters []*Propose
	Bytes   int
	// Install, if set, stands in for entries: the state after all that came before is replaced by a snapshot.
	Install *proto.Install
	// MachineLost stands in for entries too, outside the credit: apply answers with Skipped, now and after each work.
	MachineLost bool
}

// Size counts the entries.
func (w *ApplyWork) Size() int { return w.Bytes + limits.MessageOverheadBytes }

// Abort answers whoever waits for one of the entries. They are in the log and will be applied after a restart.
func (w *ApplyWork) Abort(err error) {
	for _, m := range w.Waiters {
		if m != nil {
			m.Answer.Fail(rafterr.FromRuntime(err))
		}
	}
}

// last gives the index of the last entry.
func (w *ApplyWork) last() uint64 {
	if w.Install != nil {
		return uint64(w.Install.Index)
	}
	return w.Entries[len(w.Entries)-1].GetIndex()
}
