package raftcore

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// This file handles a slow disk under the WAL. As long as syncs complete, requests only wait. Three rules cover the
// other cases:
//   - The election timer stands still while a term or vote is being synced. Otherwise no election could finish on
//     disks that need longer for a sync than the election timeout.
//   - A leader transfers leadership if its disk has completed nothing for a long time, while the other voters commit
//     without it, and much faster. Raft's CheckQuorum does not notice the leader's own disk. If the other voters
//     cannot commit, the leader stays, because they could not elect a new leader either.
//   - A disk that has completed nothing for the request timeout is stalled. New requests are then rejected instead of
//     timing out, except for the reads of a sole voter, which need no disk.

const (
	// stepDownElections is for how many election timeouts a leader's disk must have completed nothing before the leader
	// may transfer leadership. An etcd leader sends no heartbeats during a sync, and has been replaced by then.
	stepDownElections = 2
	// stepDownRatio is how many times faster than the leader's disk the other voters must be before the leader transfers
	// leadership. On equal disks the leader can seem four times slower, because an append that starts a new segment
	// takes four syncs. The fifth is a margin for jitter and for rounding to ticks.
	stepDownRatio = 5
)

// diskWatch is the Core's state about the disks of this member and its followers. Times are in ticks.
type diskWatch struct {
	// respondedAt is when the wal actor last completed an append or a step of a snapshot.
	respondedAt int
	// voteSeq is the sequence number of the append that holds the newest term and vote.
	voteSeq uint64
	// others and othersKnown are the results of othersLatency at the last tick.
	others      int
	othersKnown bool
	// slowAt is when this member last began a leadership transfer because of a slow disk, or 0.
	slowAt int
	// fullAt and fullTerm are the time and term of the last leadership transfer because of a full disk. fullPause is how
	// long after fullAt the member waits before it begins such a transfer in another term.
	fullAt, fullPause int
	fullTerm          proto.Term
	stallNoted        bool
	// sound is true for each follower whose last heartbeat response in this term reported neither a full nor a slow
	// disk. A follower that has not responded in this term is absent.
	sound map[proto.MemberID]bool
}

// NoteSlowLeader logs that the leader transfers leadership because its disk is slow.
type NoteSlowLeader struct {
	To             proto.MemberID
	Silent, Others int
}

func (NoteSlowLeader) effect() {}

// diskSilence returns the number of ticks for which the disk has had pending work and completed none of it.
func (c *Core) diskSilence() int { return min(c.appends.age(c.now), c.now-c.disk.respondedAt) }

// stalled reports whether the disk has completed none of its pending work for the request timeout, or for the
// election timeout if that is longer.
func (c *Core) stalled() bool { return c.diskSilence() >= max(c.cfg.RequestTicks, c.cfg.ElectionTicks) }

// noteVote records the next append as diskWatch.voteSeq if the new hard state changes the term or the vote.
func (c *Core) noteVote(next *raftpb.HardState) {
	if next.GetTerm() != c.hard.GetTerm() || next.GetVote() != c.hard.GetVote() {
		c.disk.voteSeq = c.appends.last + 1
		clear(c.disk.sound)
	}
}

// SyncingVote reports whether this member is not the leader and its newest term or vote is not durable yet.
func (c *Core) SyncingVote() bool { return !c.leads() && c.appends.durable < c.disk.voteSeq }

// holdVote delays a vote that was granted to this candidate until the candidate's own vote is durable, and reports
// whether it delayed m. Otherwise raft would let the other votes elect the candidate. After a power loss, the member
// could then win the same term again, and write two different entries with the same index and term.
func (c *Core) holdVote(m *raftpb.Message) bool {
	if m.GetReject() || c.role != raft.StateCandidate || !c.SyncingVote() {
		return false
	}
	c.appends.waiting = append(c.appends.waiting,
		outstandingAppend{seq: c.appends.last, issued: c.now, responses: []*raftpb.Message{m}})
	return true
}

// diskFull reports whether the WAL or the database cannot grow. A log-only member ignores the last state that its
// lost database reported.
func (c *Core) diskFull() bool {
	return c.room.Full || !c.machineless && c.cfg.DatabaseFull != nil && c.cfg.DatabaseFull()
}

// reportDisk sets Reject in a heartbeat response if this follower's disk is full, or has completed none of its pending
// work for stepDownElections election timeouts. The leader then avoids this follower as a transferee. Raft, and so
// etcd, neither sets nor reads Reject in this type of message.
func (c *Core) reportDisk(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeatResp &&
		(c.diskFull() || c.diskSilence() >= stepDownElections*c.cfg.ElectionTicks) {
		m.Reject = new(true)
	}
}

// onDiskReport records on the leader whether a follower's heartbeat response has the flag that reportDisk sets.
func (c *Core) onDiskReport(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeatResp && c.leads() && proto.Term(m.GetTerm()) == c.term {
		c.disk.sound[proto.MemberID(m.GetFrom())] = !m.GetReject()
	}
}

// watchDisk logs the beginning and end of a stall, and updates c.disk. It runs once in each turn that had a tick.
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

// noteFullLeader records a leadership transfer because of a full disk. Each time leadership comes back to this member
// while its disk stays full, the pause before the next such transfer doubles. Otherwise leadership could move back and
// forth with a peer that does not report its own full disk, and each new leader extends every lease.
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
// not synced yet. known is false until they have committed such an entry.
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
