package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/walactor"
)

// Effect is an action that the Core asks the raft actor to perform. The actor executes the effects of a turn in the
// order in which the Core returned them. These orders matter:
//   - PublishStatus comes first. A reader that relies on the old status, in which this member was the sole voter,
//     must have read that status before any message of this turn reaches another member.
//   - PersistLog comes before ConfirmLog, so that the wal actor gets a hard state before the request to confirm it.
//   - PersistLog effects are in the order of their sequence numbers, and HandOver effects, which pass committed entries
//     to the apply actor, in the order of the log.
//
// SendPeers needs no order relative to PersistLog, because a message that must wait for the disk is emitted only
// after its append is durable.
type Effect interface{ effect() }

// PublishStatus replaces the View that other goroutines read.
type PublishStatus struct{ View *View }

// SendPeers passes messages for other members to the transport, which may drop them.
type SendPeers struct{ Messages []*raftpb.Message }

// PersistLog sends an append to the wal actor. It is never dropped.
type PersistLog struct{ Append *walactor.Append }

// ConfirmLog asks the wal actor to confirm that a commit index is durable. It is never dropped.
type ConfirmLog struct{ Confirm *walactor.Confirm }

// SaveSnapshot asks the wal actor to make a snapshot durable and to release the segments before it.
type SaveSnapshot struct{ Snapshot *walactor.Snapshot }

// HandOver sends committed entries to the apply actor. It is never dropped or rejected, because the Core keeps at
// most limits.BatchesOutstandingMax batches outstanding.
type HandOver struct{ Work *ApplyWork }

// Refuse fails a proposal with an error.
type Refuse struct {
	Answer proto.Answer
	Err    error
}

// Accept completes a proposal for a membership change, once raft's applied index has passed its entry. The results of
// other proposals do not come from the raft actor.
type Accept struct {
	Answer proto.Answer
	Result *proto.Result
}

// RespondToReads completes reads with a read index, or fails them if err is set.
type RespondToReads struct {
	reads []*Read
	index proto.Index
	err   error
}

// RespondToTransfer completes a leadership transfer. Err is nil if the transfer succeeded.
type RespondToTransfer struct {
	Answer transferAnswer
	Err    error
}

// RespondToPass completes a PassSnapshot request by calling Done with Err.
type RespondToPass struct {
	Done func(error)
	Err  error
}

// NoteLeader writes a log line about a change of leader or term.
type NoteLeader struct {
	Term   proto.Term
	Leader proto.MemberID
	Self   bool
}

// NoteStall logs that the disk has been stalled for Ticks ticks, or that it has recovered if Ticks is 0.
type NoteStall struct{ Ticks int }

// NoteSpace logs that writes are rejected because the WAL has no free space, or that they are accepted again.
type NoteSpace struct {
	Refused bool
	Bytes   int64
}

// NoteSnapshot logs that a snapshot is durable. External tools wait for this log line.
type NoteSnapshot struct{ Index proto.Index }

// NoteInstalled logs that the store has switched to a leader's snapshot.
type NoteInstalled struct{ Index proto.Index }

// RespondToOffer completes an OfferSnapshot. Taken is true if raft installs the snapshot.
type RespondToOffer struct {
	Answer actors.Reply[bool]
	Taken  bool
}

// FailStop makes this member exit. Err explains why the member cannot stay in its cluster.
type FailStop struct{ Err error }

func (NoteInstalled) effect()     {}
func (RespondToOffer) effect()    {}
func (FailStop) effect()          {}
func (NoteSnapshot) effect()      {}
func (NoteSpace) effect()         {}
func (PublishStatus) effect()     {}
func (SendPeers) effect()         {}
func (PersistLog) effect()        {}
func (ConfirmLog) effect()        {}
func (SaveSnapshot) effect()      {}
func (HandOver) effect()          {}
func (Refuse) effect()            {}
func (Accept) effect()            {}
func (RespondToReads) effect()    {}
func (RespondToTransfer) effect() {}
func (RespondToPass) effect()     {}
func (NoteLeader) effect()        {}
func (NoteStall) effect()         {}

// View is what the raft actor publishes after a turn. Immutable.
type View struct {
	Status *proto.RaftStatus
	// Readable means that a linearizable read needs no read index. It is true only if this member is the only voter, is
	// the leader, and has applied an entry of its own term. No other member can then have acknowledged a write, so the
	// state that the store shows to readers is up to date. Even then, Readable is false around a membership change, and
	// while a learner may have applied more than this member has.
	Readable bool
	// Installing means that raft has accepted a leader's snapshot, and the store has not switched to it yet.
	Installing bool
}

// RespondToAll executes a RespondToReads.
func RespondToAll(e RespondToReads) {
	for _, r := range e.reads {
		if e.err != nil {
			r.Answer.Fail(e.err)
		} else {
			r.Answer.Send(e.index)
		}
	}
}
