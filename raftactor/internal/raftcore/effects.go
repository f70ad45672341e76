package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/walactor"
)

// Effect is something the raft actor's core wants done. The shell executes the effects of a turn in the order in which
// the core gave them. The orders that matter:
//
//   - PublishStatus first: a reader that trusts the old status (sole voter) must have read it before any message of
//     this turn reaches another member;
//   - PersistLog before ConfirmLog: the hard state that is to be confirmed is on its way before the question;
//   - PersistLog in the order of their numbers, HandOver in the order of the log.
//
// SendPeers needs no order against PersistLog: raft gives out what must wait for the disk only when it was durable.
type Effect interface{ effect() }

// PublishStatus replaces what readers on other goroutines see.
type PublishStatus struct{ View *View }

// SendPeers gives messages to other members to their links. May be dropped.
type SendPeers struct{ Messages []*raftpb.Message }

// PersistLog hands an append to wal. Never dropped.
type PersistLog struct{ Append *walactor.Append }

// ConfirmLog passes a question for a durable commit index on to wal. Never dropped.
type ConfirmLog struct{ Confirm *walactor.Confirm }

// SaveSnapshot has wal make a snapshot durable and give back older segments.
type SaveSnapshot struct{ Snapshot *walactor.Snapshot }

// HandOver gives committed entries to apply. Never dropped, never refused: it is within the credit.
type HandOver struct{ Work *ApplyWork }

// Refuse answers a proposal with an error.
type Refuse struct {
	Answer proto.Answer
	Err    error
}

// Accept answers a proposal with a result that raft itself has to give: a conf change after the applied index moved.
type Accept struct {
	Answer proto.Answer
	Result *proto.Result
}

// RespondToReads answers reads with an index, or with err.
type RespondToReads struct {
	reads []*Read
	index proto.Index
	err   error
}

// RespondToTransfer answers a transfer of leadership: done, or err.
type RespondToTransfer struct {
	Answer transferAnswer
	Err    error
}

// RespondToPass answers a question for a snapshot.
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

// NoteStall writes a log line about a disk that stalls (ticks > 0) or has come back (0).
type NoteStall struct{ Ticks int }

// NoteSpace writes a log line about writes that are refused for want of room in the log, or are taken again.
type NoteSpace struct {
	Refused bool
	Bytes   int64
}

// NoteSnapshot writes the log line that a snapshot is durable, which tools wait for.
type NoteSnapshot struct{ Index proto.Index }

// NoteInstalled logs that the store has switched to a leader's snapshot.
type NoteInstalled struct{ Index proto.Index }

// RespondToOffer says whether raft installs an offered snapshot.
type RespondToOffer struct {
	Answer actors.Reply[bool]
	Taken  bool
}

// FailStop says why this member cannot stay in its cluster.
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
	// Readable says that this member is the only voter, leads, has applied an entry of its own term and its disk does
	// not stall. Then whatever its store has published is linearizable, because nobody else can have acknowledged a
	// write: a reader that finds it true needs no round.
	Readable bool
	// Installing says that a leader's snapshot is on its way to the store.
	Installing bool
}

// RespondToAll executes an RespondToReads.
func RespondToAll(e RespondToReads) {
	for _, r := range e.reads {
		if e.err != nil {
			r.Answer.Fail(e.err)
		} else {
			r.Answer.Send(e.index)
		}
	}
}
