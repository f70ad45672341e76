package raftactor

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/walactor"
)

// Peers is where messages to other members go: the links of this member.
type Peers interface {
	// Send takes over the messages and never waits. It may drop them, and then reports the member unreachable. The
	// entries in them are shared and immutable.
	Send(messages []*raftpb.Message)
	// Reached is for how long a member has been reached without a break; now is false when it is not reached.
	Reached(id proto.MemberID) (since time.Duration, now bool)
}

// raftPolicy has two lanes that are both taken whole: what has arrived makes one turn, control before normal.
func raftPolicy(bytes limits.Bytes) actors.Policy[message] {
	turn := actors.Bound{Messages: limits.TurnMessagesMax, Bytes: limits.TurnBytesMax}
	return actors.Lanes(
		actors.Batch[message](actors.Bound{Messages: limits.InboxControlMessagesMax, Bytes: limits.InboxControlBytesMax},
			turn),
		actors.Batch[message](actors.Bound{Messages: limits.InboxMessagesMax, Bytes: int64(bytes.Pending())}, turn),
	)
}

// raftActor is the shell of the raft actor: it hands messages to the core and executes the effects.
type raftActor struct {
	core  *core
	self  actors.Self[message]
	view  *atomic.Pointer[view]
	wal   walLink
	apply actors.Ref[*applyWork]
	peers Peers
	// member and heartbeatTicks are those of the Config.
	member         proto.MemberID
	heartbeatTicks int
	// promoter makes the automatic membership changes.
	promoter *promoter
	// members is the membership that the transport was told last.
	members *proto.Membership
	// expelled is Config.Expelled.
	expelled func(error)
	// appendBytes and syncingVote are the Client's.
	appendBytes  *atomic.Int64
	syncingVote  *atomic.Bool
	tickInterval time.Duration
	lastTick     time.Time
	// deaf is what raft has told its mailbox about whispers, by lane.
	deaf [2]bool
	// unsent are messages to wal that its mailbox had no room for, in order. None may be lost or overtake another.
	unsent  []walactor.Message
	started func(actors.Self[message])
	metrics *metrics
	log     zerolog.Logger
}

// Start is part of actors.Behavior. The first turn begins here: a sole voter campaigns at once.
func (a *raftActor) Start(self actors.Self[message]) error {
	a.self = self
	a.started(self)
	a.lastTick = self.Now()
	a.followMembers()
	a.execute(a.core.advance())
	return nil
}

// Handle is part of actors.Behavior.
func (a *raftActor) Handle(self actors.Self[message], batch []message) {
	ticks := 0
	for _, m := range batch {
		switch m := m.(type) {
		case *receive:
			a.appendBytes.Add(-m.appendBytes())
		case *tick:
			a.checkHeartbeat(self.Now(), m.count)
			ticks += m.count
		case *learnerAnswered:
			a.promoter.onAnswer(m)
			continue
		case *decisionEnded:
			a.promoter.onEnd(m)
			continue
		}
		a.core.handle(m)
	}
	a.promoter.tick(a.lastTick, ticks)
	effects := a.core.advance()
	a.execute(effects)
	a.followMembers() // after the messages of this turn: the last ones to a removed member tell it so
	a.metrics.count(a.core.takeTally(), a.core.Pending())
	a.metrics.installing.Store(a.core.Installing())
	a.syncingVote.Store(a.core.syncingVote())
	a.listen(self, actors.Control, a.core.awaitsPublished())
	a.listen(self, actors.Normal, !a.core.awaitsLog())
}

// listen tells the mailbox whether whispers in a lane are to wake raft.
func (a *raftActor) listen(self actors.Self[message], lane actors.Lane, on bool) {
	if a.deaf[lane] == on {
		a.deaf[lane] = !on
		self.Listen(lane, on)
	}
}

// Stop is part of actors.Behavior. After it the log's last hard state is on its way to the disk.
func (a *raftActor) Stop() {
	a.execute(a.core.stop())
	a.metrics.count(a.core.takeTally(), 0)
}

// execute does what the core wants, in its order.
func (a *raftActor) execute(effects []effect) {
	a.flush()
	for _, e := range effects {
		switch e := e.(type) {
		case publishStatus:
			a.view.Store(e.view)
		case persistLog:
			a.tellWAL(e.append)
		case confirmLog:
			a.tellWAL(e.confirm)
		case saveSnapshot:
			a.tellWAL(e.snapshot)
		case handOver:
			err := a.apply.Tell(actors.Normal, e.work)
			actors.Must(err == nil, "apply refused entries within its credit: %v", err)
		case sendPeers:
			if a.peers != nil {
				a.peers.Send(e.messages)
			}
		case refuse:
			e.answer.Fail(e.err)
		case accept:
			e.answer.Send(e.result)
		case answerReads:
			answerAll(e)
		case answerTransfer:
			if e.err != nil {
				e.answer.Fail(e.err)
			} else {
				e.answer.Send(struct{}{})
			}
		case answerPass:
			e.done(e.err)
		case answerOffer:
			e.answer.Send(e.taken)
		case expel:
			a.expelled(e.err)
		case noteInstalled:
			a.log.Info().Uint64("incoming-leader-snapshot-index", uint64(e.index)).Msg("applied snapshot")
		case armCampaign:
			a.armCampaign(e)
		case noteFailover:
			a.noteFailover(e)
		case noteLeader:
			a.noteLeader(e)
		case noteStall:
			a.noteStall(e)
		case noteSlowLeader:
			a.noteSlowLeader(e)
		case noteSpace:
			a.noteSpace(e)
		case noteSnapshot:
			a.log.Info().Uint64("snapshot-index", uint64(e.index)).Msg("saved snapshot")
		default:
			actors.Must(false, "raft has no way to execute a %T", e)
		}
	}
}

// tellWAL hands a message to wal, behind those that did not fit before.
func (a *raftActor) tellWAL(m walactor.Message) {
	if len(a.unsent) > 0 || !a.told(m) {
		a.unsent = append(a.unsent, m)
	}
}

// flush hands wal what did not fit before. It runs at the beginning of each turn; as wal is busy then, its completion
// brings a next turn.
func (a *raftActor) flush() {
	for len(a.unsent) > 0 && a.told(a.unsent[0]) {
		a.unsent = a.unsent[1:]
	}
}

func (a *raftActor) told(m walactor.Message) bool {
	err := a.wal.Tell(m)
	actors.Must(err == nil || errors.Is(err, actors.ErrFull), "wal has ended before raft: %v", err)
	return err == nil
}

// owner tells raft what wal and apply have done. ref is set when raft starts, before anything is given to the two.
type owner struct{ ref actors.Ref[message] }

// Persisted is part of walactor.Owner.
func (o *owner) Persisted(upToSeq uint64, room walactor.Room) {
	o.tell(&persisted{upTo: upToSeq, room: room})
}

// SnapshotSaved is part of walactor.Owner.
func (o *owner) SnapshotSaved(index proto.Index) { o.tell(&snapshotSaved{index: index}) }

// SnapshotFailed is part of walactor.Owner.
func (o *owner) SnapshotFailed(index proto.Index) { o.tell(&snapshotFailed{index: index}) }

// tell gives raft a completion. There is room for every completion of what raft itself has begun; raft may have ended.
func (o *owner) tell(m message) {
	err := o.ref.Tell(actors.Control, m)
	actors.Must(err == nil || errors.Is(err, actors.ErrStopped), "raft lost a completion: %v", err)
}

func (a *raftActor) armCampaign(e armCampaign) {
	a.self.After(time.Duration(e.delay)*a.tickInterval/failoverUnitsPerTick, &campaignTurn{e.turn})
}
