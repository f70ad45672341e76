package raftcore

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// What raft does about a slow WAL disk. While syncs complete, requests only wait. Three rules cover the rest:
//
//   - The election timer stands still while a term or vote is being synced. Otherwise no election could end on disks
//     that need longer for a sync than the election timeout.
//   - A leader hands over if its disk has been silent for long while the other voters commit without it, and much
//     faster. CheckQuorum does not see the leader's own disk. If they cannot commit, they could not elect either.
//   - A disk that has been silent for the request timeout is stalled, and requests are refused instead of timing out.

const (
	// stepDownElections is the silence, in election timeouts, after which a leader may hand over. etcd's leader sends no
	// heartbeats during a sync, and has lost its office by then.
	stepDownElections = 2
	// stepDownRatio is how much faster the others must be. On equal disks the leader can seem four times slower, because
	// an append that starts a new segment takes four syncs. One more is margin for jitter and for rounding to ticks.
	stepDownRatio = 5
)

// diskWatch is what the core remembers about its disk. Times are in ticks.
type diskWatch struct {
	// respondedAt is when wal last completed an append or a step of a snapshot.
	respondedAt int
	// voteSeq is the append that holds the newest term and vote.
	voteSeq uint64
	// others and othersKnown are othersLatency at the last tick.
	others      int
	othersKnown bool
	// slowAt is the time of the last hand-over for a slow disk, or 0.
	slowAt int
	// fullAt and fullTerm are the time and term of the last hand-over for a full disk, and fullPause the time until one
	// in another term.
	fullAt, fullPause int
	fullTerm          proto.Term
	stallNoted        bool
	// sound are the followers whose last heartbeat response in this term did not report a bad disk.
	sound map[proto.MemberID]bool
}

// NoteSlowLeader logs a hand-over because of the disk.
type NoteSlowLeader struct {
	To             proto.MemberID
	Silent, Others int
}

func (NoteSlowLeader) effect() {}

// diskSilence is the number of ticks for which the disk has had work and completed none.
func (c *Core) diskSilence() int { return min(c.appends.age(c.now), c.now-c.disk.respondedAt) }

// stalled reports whether the disk has been silent for the request timeout.
func (c *Core) stalled() bool { return c.diskSilence() >= max(c.cfg.RequestTicks, c.cfg.ElectionTicks) }

// noteVote remembers that the next append changes the term or the vote.
func (c *Core) noteVote(next *raftpb.HardState) {
	if next.GetTerm() != c.hard.GetTerm() || next.GetVote() != c.hard.GetVote() {
		c.disk.voteSeq = c.appends.last + 1
		clear(c.disk.sound)
	}
}

// SyncingVote reports whether this member takes part in an election that waits for its disk.
func (c *Core) SyncingVote() bool { return !c.leads() && c.appends.durable < c.disk.voteSeq }

// holdVote keeps a granted vote until this candidate's own is durable, and reports whether it did. Raft would let the
// other votes elect it. After a power loss it could then win the same term again, and give one index two entries.
func (c *Core) holdVote(m *raftpb.Message) bool {
	if m.GetReject() || c.role != raft.StateCandidate || !c.SyncingVote() {
		return false
	}
	c.appends.waiting = append(c.appends.waiting,
		outstandingAppend{seq: c.appends.last, issued: c.now, responses: []*raftpb.Message{m}})
	return true
}

// diskFull reports whether the WAL or the database cannot grow. What a lost database reported last does not count.
func (c *Core) diskFull() bool {
	return c.room.Full || !c.machineless && c.cfg.DatabaseFull != nil && c.cfg.DatabaseFull()
}

// reportDisk marks a heartbeat response if this member's disk would make it hand leadership over. Raft, and so etcd,
// neither sets nor reads Reject in this type of message.
func (c *Core) reportDisk(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeatResp &&
		(c.diskFull() || c.diskSilence() >= stepDownElections*c.cfg.ElectionTicks) {
		m.Reject = new(true)
	}
}

// onDiskReport reads what reportDisk wrote.
func (c *Core) onDiskReport(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeatResp && c.leads() && proto.Term(m.GetTerm()) == c.term {
		c.disk.sound[proto.MemberID(m.GetFrom())] = !m.GetReject()
	}
}

// watchDisk runs once for each tick.
func (c *Core) watchDisk() {
	if stalled := c.stalled(); stalled != c.disk.stallNoted {
		c.disk.stallNoted = stalled
		if stalled {
			c.emit(NoteStall{c.diskSilence()})
		} else {
			c.emit(NoteStall{})
		}
	}
	if !c.diskFull() {
		c.disk.fullPause, c.disk.fullTerm = 0, 0
	}
	c.disk.others, c.disk.othersKnown = c.othersLatency()
}

func (c *Core) leavesForSpace() bool {
	d := &c.disk
	return c.diskFull() && (c.term == d.fullTerm || c.now >= d.fullAt+d.fullPause)
}

// noteFullLeader doubles the pause each time leadership comes back: a peer may not report its disk, and each new leader
// extends every lease.
func (c *Core) noteFullLeader(proto.MemberID) {
	d := &c.disk
	if c.term != d.fullTerm {
		d.fullPause = max(2*d.fullPause, c.cfg.RequestTicks)
	}
	d.fullAt, d.fullTerm = c.now, c.term
}

func (c *Core) slowerThanOthers() bool {
	d := &c.disk
	return d.othersKnown && c.diskSilence() >= max(stepDownElections*c.cfg.ElectionTicks, stepDownRatio*d.others)
}

func (c *Core) noteSlowLeader(to proto.MemberID) {
	c.disk.slowAt = c.now
	c.emit(NoteSlowLeader{To: to, Silent: c.diskSilence(), Others: c.disk.others})
}

// othersLatency returns how many ticks the other voters currently need to commit an entry that this leader's disk has
// not synced. It is not known before they have committed one.
func (c *Core) othersLatency() (ticks int, known bool) {
	for i := range c.appends.waiting {
		switch a := &c.appends.waiting[i]; {
		case a.replicated == 0:
		case a.replicated > c.hard.GetCommit():
			return max(ticks, c.now-a.issued), known
		default:
			if a.committedAt == 0 {
				a.committedAt = c.now
			}
			ticks, known = a.committedAt-a.issued, true
		}
	}
	return ticks, known
}
