package raftcore

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/walactor"
)

// Config is what a core starts from.
type Config struct {
	Member proto.MemberID
	// ElectionTicks and HeartbeatTicks are raft's; RequestTicks is the request timeout.
	ElectionTicks, HeartbeatTicks, RequestTicks int
	// AppliedAtStart is the index up to which the file holds everything: entries at or below it are not applied again.
	AppliedAtStart proto.Index
	SnapshotCount  uint64
	CatchUpEntries uint64
	// CatchUpBytes, QuotaBytes and DatabaseBytes are those of raftactor.Config.
	CatchUpBytes  int64
	QuotaBytes    int64
	DatabaseBytes func() int64
	// SnapshotAtStart is the index of the last valid snapshot record.
	SnapshotAtStart proto.Index
	Log             *MemLog
	// Room is what the log surely takes at start.
	Room walactor.FreeSpace
	// Members is the membership at AppliedAtStart.
	Members *proto.Membership
	// Strict refuses changes of the membership that could cost the quorum. Reached tells for how many ticks another
	// member has been reached, nil: none is; one that was for HealthTicks is well. Peerless says that nobody ever is.
	Strict, Peerless bool
	Reached          func(proto.MemberID) (ticks int, now bool)
	HealthTicks      int
	// DatabaseFull is raftactor.Config.DatabaseFull.
	DatabaseFull func() bool
	// HasTransport says that messages and snapshots reach the peers.
	HasTransport bool
	// IsEtcd, if set, reports whether a member is known to run etcd.
	IsEtcd func(proto.MemberID) bool
	// Standing is raftactor.Config.Standing.
	Standing func(proto.MemberID) proto.PeerDataStatus
	// LearnersMax is --max-learners.
	LearnersMax int
	// NoPreVote leaves out the question before an election; Patient lets the only voter wait for an election timeout.
	NoPreVote, Patient bool
	// FastFailover begins a ranked campaign as soon as the leader is reported down, or silent for the election timeout.
	FastFailover bool
	// Priority lets ends of leases pass when apply is behind.
	Priority bool
	Logger   raft.Logger
	NextID   func() uint64
	Bytes    limits.Bytes

	Placement PlacementConfig
}

// Tally counts what happened in a turn, for the metrics.
type Tally struct {
	LeaderChanges, FailedProposals int
	// RepeatedProposals counts those that were lost with a leader and taken back.
	RepeatedProposals int
	// SlowReads counts the times that reads had waited for the request timeout, FailedReads the reads that were refused.
	// etcd counts the first the same way, and neither a round that is asked again nor a timeout as failed.
	SlowReads, FailedReads int
	// LateReads says that a tick has found a read that has waited for ReadRetryTicks.
	LateReads bool
	// LateTicks counts the turns in which a leader of others found more than two heartbeats due.
	LateTicks int
}

// Core is the raft actor without clock, disk and network: messages in, effects out. It wraps raft's RawNode under the
// log's contract (DESIGN.md); every method runs in the raft actor's turn.
//
// A turn is: Handle for each message, then Advance once. Proposals of all messages of the turn are stepped together, so
// that they become one append.
type Core struct {
	cfg  Config
	node *raft.RawNode
	log  *MemLog
	// now counts ticks since start.
	now   int
	out   []Effect
	tally Tally

	appends   appendQueue
	applies   applyQueue
	proposals proposals
	reads     reads
	changes   reconfiguration
	transfers transfers
	office    leaderState
	forwarded forwardedQueue
	catchUp   catchUp
	failover  failover
	patience  electionBackoff
	repeats   repeats
	disk      diskWatch
	placer    placer
	down      downPeers
	// lastHeartbeats is empty unless this member has removed itself as the leader.
	lastHeartbeats lastHeartbeats
	// undelivered are proposals that came back from the transport and are queued again at the next tick.
	undelivered  []*Propose
	awaitingRoom awaitingSpace
	// steppedBytes is what the leader's entries that were stepped in this turn will take of the WAL.
	steppedBytes int64
	// oversizedBytes is the size of the append under way for which the WAL's segment may have to grow, or 0.
	oversizedBytes int64

	// restored is the index of the last snapshot accepted from a leader; installing is set until the store has it.
	restored   proto.Index
	installing *proto.Install
	// machineless says that the member has lost its state machine (logonly.go).
	machineless bool
	// rolledBack says that this member has lost entries that it had acknowledged, or that the others have.
	rolledBack        bool
	firstElectionOver bool

	// members is the membership after the last entry that apply has executed.
	members *proto.Membership
	// conf is raft's configuration in force.
	conf *raftpb.ConfState
	// hard is the newest hard state. hardWaits says that its commit index has not been given to wal yet.
	hard      *raftpb.HardState
	hardWaits bool

	role      raft.StateType
	leader    proto.MemberID
	term      proto.Term
	electedAt int
	campaign  bool
	// readyIn is the last term whose first entry was applied under a known leader; 0 before.
	readyIn   proto.Term
	ticked    bool // time has passed in this turn
	published proto.Index
	// consumed is the index up to which entries count as applied: published, or skipped for want of a machine.
	consumed proto.Index
	// publishedTerm is the term of the entry at published, 0 while unknown and without a machine.
	publishedTerm proto.Term

	snapshotIndex proto.Index
	snapshotting  bool
	snapshotsHeld bool
	// checkpoint is the last one of the file. snapshotDelay is the back-off after a snapshot that found no room, 0 when
	// there was none, and snapshotAt the tick before which none is tried again.
	checkpoint                *Checkpointed
	snapshotDelay, snapshotAt int
	// asked are the questions for a snapshot that are not answered.
	asked []*PassSnapshot

	// room is what the log takes behind the newest durable append; refusing says that requests were turned away for it.
	room     walactor.FreeSpace
	refusing bool
	view     *View
}

// New makes the core of a member that starts, or starts again, from cfg.Log. Nothing has happened yet; the first
// effects come from the first Advance.
func New(cfg Config) (*Core, error) {
	hard, conf, _ := cfg.Log.InitialState()
	applied := min(uint64(cfg.AppliedAtStart), max(hard.GetCommit(), cfg.Log.offset))
	node, err := raft.NewRawNode(&raft.Config{
		ID:                        uint64(cfg.Member),
		ElectionTick:              cfg.ElectionTicks,
		HeartbeatTick:             cfg.HeartbeatTicks,
		Storage:                   cfg.Log,
		Applied:                   applied,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             limits.MessageBytesMax,
		MaxCommittedSizePerReady:  limits.CommittedBytesMax,
		MaxUncommittedEntriesSize: cfg.Bytes.Uncommitted(),
		MaxInflightMsgs:           limits.MessagesInFlightMax,
		MaxInflightBytes:          limits.BytesInFlightMax,
		StepDownOnRemoval:         true,
		CheckQuorum:               true,
		PreVote:                   !cfg.NoPreVote,
		Logger:                    cfg.Logger,
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", rafterr.ErrConfig, err)
	}
	c := &Core{
		cfg:           cfg,
		node:          node,
		log:           cfg.Log,
		conf:          conf,
		hard:          hard,
		campaign:      !cfg.Patient,
		published:     cfg.AppliedAtStart,
		consumed:      cfg.AppliedAtStart,
		snapshotIndex: cfg.SnapshotAtStart,
		members:       cfg.Members,
		catchUp:       newCatchUp(),
		placer:        newPlacer(cfg.ElectionTicks),
		down:          downPeers{},
	}
	c.applies.released, c.applies.given, c.appends.commit = applied, applied, hard.GetCommit()
	c.applies.leaderCommit = hard.GetCommit()
	c.room, c.disk.sound = cfg.Room, map[proto.MemberID]bool{}
	if cfg.HasTransport {
		c.log.offered = applied
	}
	c.publishedTerm = c.termAt(c.published)
	c.term = proto.Term(hard.GetTerm())
	return c, nil
}

// Handle takes one message. Its effects come with the next Advance.
func (c *Core) Handle(m Message) {
	switch m := m.(type) {
	case *Propose:
		c.onPropose(m)
	case *Read:
		c.onRead(m)
	case *OverlapDue:
		c.reads.endPause()
	case *Receive:
		c.onReceive(m.Message)
	case *Unreachable:
		delete(c.catchUp.lastLarge, m.ID)
		c.onUnreachable(m.ID)
	case *Undelivered:
		c.onUndelivered(m.Message)
		c.failover.spareUndelivered()
	case *PeerDown:
		c.down[m.ID] = true
		c.onPeerDown(m.ID)
	case *CampaignTurn:
		c.onCampaignTurn(m.Turn)
	case *SnapshotSent:
		c.onSnapshotSent(m.To, m.Delivered)
	case *LogRead:
		c.catchUp.read.result = m
	case *OfferSnapshot:
		c.onOfferSnapshot(m)
	case *Tick:
		c.onTick(m.Count)
	case *Persisted:
		c.appends.done(m.UpTo)
		c.disk.respondedAt = c.now
		c.stepDurable()
		c.onRoom(m.Room)
	case *SnapshotSaved:
		c.onSnapshotSaved(m.Index)
	case *SnapshotFailed:
		c.onSnapshotFailed()
	case *Published:
		c.onPublished(m.Index)
	case *MachineLost:
		c.onMachineLost()
	case *Skipped:
		c.onConsumed(m.Index)
	case *ConfChanged:
		c.onConfChanged(m)
	case *MembersChanged:
		c.members = m.Membership
	case *HoldSnapshots:
		c.snapshotsHeld = m.Held
	case *Transfer:
		c.onTransfer(m)
	case *Checkpointed:
		c.onCheckpointed(m)
	case *PassSnapshot:
		c.onPassSnapshot(m)
	case *ConfirmCommit:
		c.flushHardState()
		c.emit(ConfirmLog{&walactor.Confirm{Index: m.Index, Done: m.Done}})
	default:
		actors.Must(false, "raft cannot handle a %T", m)
	}
}

// Advance ends a turn: it steps what the messages brought, takes all that raft has ready and gives the effects of the
// turn, valid until the next message.
func (c *Core) Advance() []Effect {
	if c.ticked {
		// Not in the tick itself: the disk's answer may stand behind it in the same turn, when this process was late.
		c.watchDisk()
		c.place()
		c.forgetReturned()
	}
	if c.ticked || c.machineless {
		c.handLeadershipOver()
	}
	c.ticked = false
	c.campaignAtStart()
	c.stepProposals()
	c.startRound()
	c.absorbReady()
	for c.repeatLost() {
		c.stepProposals()
		c.absorbReady()
	}
	c.runBackfills()
	c.endFailover()
	c.changes.forwarded = false
	c.handOverHeld()
	c.trimLog()
	effects := c.out
	if v := c.nextView(); v != nil {
		c.view = v
		effects = append([]Effect{PublishStatus{v}}, effects...)
	}
	clear(c.out[len(c.out):cap(c.out)])
	c.out = c.out[:0]
	return effects
}

// Members is the membership after the last entry that apply has executed.
func (c *Core) Members() *proto.Membership { return c.members }

// Observer is a simulated transport that checks raft's invariants, at the start and after each turn.
type Observer interface {
	ObserveRaft(raft.BasicStatus, raft.Storage)
}

// ShowTo lets an observer read raft's state.
func (c *Core) ShowTo(o Observer) { o.ObserveRaft(c.node.BasicStatus(), c.log) }

// Installing reports whether a leader's snapshot is on its way to the store.
func (c *Core) Installing() bool { return c.installing != nil }

// Pending is the number of this member's proposals that are not committed.
func (c *Core) Pending() int { return c.proposals.count() }

// TakeTally returns what was counted since the last call.
func (c *Core) TakeTally() (t Tally) {
	t, c.tally = c.tally, Tally{}
	return t
}

func (c *Core) emit(e Effect) { c.out = append(c.out, e) }

// absorbReady takes all that raft has ready.
func (c *Core) absorbReady() {
	for c.node.HasReady() {
		c.absorb(c.node.Ready())
		c.stepDurable()
	}
	c.steppedBytes = 0
}

// absorb takes one Ready apart.
func (c *Core) absorb(ready raft.Ready) {
	if !raft.IsEmptyHardState(ready.HardState) {
		c.onHardState(ready.HardState)
	}
	if ready.SoftState != nil {
		c.onSoftState(ready.SoftState)
	}
	for i := range ready.ReadStates {
		c.onReadState(&ready.ReadStates[i])
	}
	var peers []*raftpb.Message
	for _, m := range ready.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			c.onStorageAppend(m, ready.MustSync)
		case raft.LocalApplyThread:
			c.onStorageApply(m)
		default:
			c.reportDisk(m)
			c.reportCommit(m)
			c.attachNote(m)
			announce(m)
			peers = append(peers, m)
		}
	}
	c.send(peers)
}

// send gives messages to the peers. A member whose data was rolled back sends nothing.
func (c *Core) send(messages []*raftpb.Message) {
	messages = slices.DeleteFunc(messages, func(m *raftpb.Message) bool {
		withheld := c.rolledBack || !c.admitsTo(m)
		switch {
		case withheld && m.GetType() == raftpb.MsgSnap:
			c.onSnapshotSent(proto.MemberID(m.GetTo()), false)
		case withheld, c.repeatsProbe(m):
			return true
		case m.GetType() == raftpb.MsgTimeoutNow:
			c.office.holdUntil = c.now + c.cfg.ElectionTicks
		case m.GetType() != raftpb.MsgSnap:
			c.attachChecksum(m)
		case c.startBackfill(m):
			return true
		default:
			c.noteSnapshotSent(m)
		}
		return withheld
	})
	if len(messages) > 0 {
		c.emit(SendPeers{messages})
	}
}

func (c *Core) onSoftState(s *raft.SoftState) {
	leader := proto.MemberID(s.Lead)
	if leader != c.leader {
		if leader != 0 {
			c.tally.LeaderChanges++
			c.electedAt = c.now
			c.noteSuccessor(leader)
			c.sweepForwarded() // what did not reach the old leader need not wait for a tick
		}
		c.reads.void()
		c.emit(NoteLeader{Term: c.term, Leader: leader, Self: leader == c.cfg.Member})
	}
	if s.RaftState == raft.StateLeader && !c.leads() {
		c.changes.last = c.log.last()
		c.office = leaderState{tried: c.cfg.Member, stranded: map[proto.MemberID]int{}, matched: map[proto.MemberID]bool{}}
	}
	c.leader, c.role = leader, s.RaftState
	c.endTransfers(leader)
}

func (c *Core) onHardState(h *raftpb.HardState) {
	if proto.Term(h.GetTerm()) != c.term {
		c.term = proto.Term(h.GetTerm())
		c.reads.void()
	}
	c.noteVote(h)
	c.hard, c.hardWaits = h, true
}

// onTick lets time pass. A late actor gets many ticks at once; raft gets at most half an election timeout of them, so
// that a stall of this process does not look like the silence of all others.
func (c *Core) onTick(count int) {
	c.now += count
	if c.HeartbeatLate(count) {
		c.tally.LateTicks++
	}
	if !c.SyncingVote() {
		for range min(count, max(1, c.cfg.ElectionTicks/2)) {
			if !c.withholdsTick() {
				c.node.Tick()
			}
			c.countSilence()
		}
	}
	c.ageElectionBackoff()
	c.shortenFirstElection()
	c.watchFollowers()
	c.repeatLastHeartbeats()
	c.sweep()
	c.retryRound()
	c.flushHardState()
	c.ticked = true
	c.snapshotForSpace()
	c.snapshotForPass()
}

// HeartbeatLate reports whether so many ticks at once mean that followers have missed a heartbeat.
func (c *Core) HeartbeatLate(ticks int) bool {
	return c.leads() && !c.alone() && ticks > 2*c.cfg.HeartbeatTicks
}

// campaignAtStart makes the only voter a candidate at once: nobody else can lead, so waiting for an election timeout
// would be for nothing. Raft refuses while a conf change is not applied, so this waits until all committed is.
func (c *Core) campaignAtStart() {
	if !c.campaign || !c.soleVoter() || c.applies.released < c.hard.GetCommit() {
		return
	}
	c.campaign = false
	if c.node.BasicStatus().RaftState == raft.StateFollower {
		_ = c.node.Campaign() // MsgHup has no error
	}
}

// logBytes is how many bytes of applied entries stay in memory. Alone, or as long as the others are only on paper,
// there is nobody to catch up. With CatchUpBytes, the WAL serves those who return.
func (c *Core) logBytes() uint64 {
	if c.alone() || c.cfg.Peerless || c.cfg.CatchUpBytes > 0 {
		return min(limits.LogBytesAlone, c.cfg.Bytes.LogBytes())
	}
	return c.cfg.Bytes.LogBytes()
}

// alone reports whether there is no other member, voter or not.
func (c *Core) alone() bool { return c.soleVoter() && len(c.conf.GetLearners()) == 0 }

// soleVoter reports whether this member's vote is the only one.
func (c *Core) soleVoter() bool {
	return len(c.conf.GetVoters()) == 1 && c.conf.Voters[0] == uint64(c.cfg.Member) &&
		len(c.conf.GetVotersOutgoing()) == 0
}

// leads reports whether this member leads.
func (c *Core) leads() bool { return c.role == raft.StateLeader }

// Stop fails whatever waits and makes the log's last hard state durable. No message may follow.
func (c *Core) Stop() []Effect {
	for _, m := range c.proposals.order[c.proposals.head:] {
		if !m.done {
			m.done = true
			c.emit(Refuse{m.Answer, rafterr.ErrStopped})
		}
	}
	c.proposals, c.changes = proposals{}, reconfiguration{}
	c.stopTransfers()
	c.reads.void()
	if len(c.reads.waiting) > 0 {
		c.emit(RespondToReads{reads: c.reads.waiting, err: rafterr.ErrStopped})
	}
	for _, m := range c.asked {
		c.emit(RespondToPass{m.Done, rafterr.ErrStopped})
	}
	c.asked = nil
	for _, a := range c.applies.abandon() {
		c.emit(Refuse{a, rafterr.ErrStopped})
	}
	c.flushHardState()
	return c.out
}

// termAt gives the term of the entry at index, 0 when the log in memory does not hold it.
func (c *Core) termAt(index proto.Index) proto.Term {
	term, err := c.log.Term(uint64(index))
	if err != nil {
		return 0
	}
	return proto.Term(term)
}

// nextView gives the view to publish, nil when nothing in it changed.
func (c *Core) nextView() *View {
	s := proto.RaftStatus{
		Member:  c.cfg.Member,
		Leader:  c.leader,
		Term:    c.term,
		Commit:  proto.Index(c.hard.GetCommit()),
		Applied: c.published,
		Learner: c.isLearner(),
	}
	if c.leads() && c.publishedTerm == c.term {
		s.LeaderTerm = c.term
	}
	if c.leader != 0 && c.publishedTerm == c.term {
		c.readyIn = c.term
	}
	s.Ready, s.TermApplied = c.readyIn != 0, c.leader != 0 && c.readyIn == c.term
	if c.stalled() {
		s.DiskStalledTicks = c.diskSilence()
	}
	s.LogFull = c.refusing
	next := View{
		Status: &s,
		// Around a membership change another voter may acknowledge writes that are not published here yet.
		// A learner may serve any committed write before it is published here.
		Readable: s.LeaderTerm != 0 && c.soleVoter() && c.applies.released >= max(c.changes.last, c.changes.sharedUpTo) &&
			(c.alone() || s.Applied >= s.Commit),
		Installing: c.installing != nil,
	}
	if c.view != nil && *c.view.Status == s && c.view.Readable == next.Readable && c.view.Installing == next.Installing {
		return nil
	}
	return &next
}

func (c *Core) isLearner() bool { return slices.Contains(c.conf.GetLearners(), uint64(c.cfg.Member)) }
