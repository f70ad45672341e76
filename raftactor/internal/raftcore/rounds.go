package raftcore

import (
	"go.etcd.io/raft/v3"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/rafterr"
)

type (
	// ArmOverlap asks for an OverlapDue after a pause that is in proportion to the rounds that were out.
	ArmOverlap struct{ Rounds int }
	// OverlapDue lets the next round overlap others. Lane Control; never dropped.
	OverlapDue struct{}
)

func (ArmOverlap) effect()       {}
func (*OverlapDue) raftMessage() {}

// onRead takes a read, or refuses it. While the disk is stalled others may have elected another leader by now; a sole
// voter knows that they have not, and its reads need no disk.
func (c *Core) onRead(m *Read) {
	switch {
	case c.stalled() && !c.soleVoter():
		c.refuseRead(m, rafterr.ErrDiskStalled)
	case c.reads.count() >= limits.ReadsWaitingMax:
		c.refuseRead(m, rafterr.ErrTooManyRequests)
	default:
		m.since = c.now
		c.reads.waiting = append(c.reads.waiting, m)
	}
}

func (c *Core) refuseRead(m *Read, err error) {
	if !m.Quiet {
		c.tally.FailedReads++
	}
	c.emit(RespondToReads{reads: []*Read{m}, err: err})
}

// mayRead reports whether a round can be asked now. A leader must have applied an entry of its own term: before, its
// commit index may be older than what an earlier leader acknowledged, and raft answers for a single voter without
// looking. A follower asks the leader, and raft drops the question without one.
func (c *Core) mayRead() bool {
	if c.leads() {
		return c.publishedTerm == c.term
	}
	return c.leader != 0
}

// startRound asks one round for all reads that wait. On a fast network, reads share the round after the one that is
// out, which keeps rounds few. On a slow one that would cost a second round trip, so rounds overlap, with a pause
// between them. The pause also tells the two apart: the network is slow if the newest round outlasts it. It is 5 ms for
// each round that is out, at the default heartbeat interval, which makes about 11 rounds at a round trip of 600 ms.
func (c *Core) startRound() {
	r := &c.reads
	if len(r.waiting) == 0 || len(r.out) > 0 && r.paused || !c.mayRead() {
		return
	}
	out := len(r.out)
	if out == 0 || r.slow {
		c.askRound()
	}
	if out > 0 {
		r.paused, r.timed = true, r.out[len(r.out)-1].id
		c.emit(ArmOverlap{Rounds: out})
	}
}

// ReadRetryTicks is how long a round waits for its answer: an election timeout at most, so that one lost message does
// not look like a lost quorum.
func (c *Core) ReadRetryTicks() int {
	return max(1, min(c.cfg.RequestTicks/limits.ReadRetryPart, c.cfg.ElectionTicks))
}

func (c *Core) askRound() {
	c.reads.retryAt = c.now + c.ReadRetryTicks()
	c.node.ReadIndex(c.reads.start(c.cfg.NextID()))
}

// retryRound asks again when the answer is late: the question, or the answer, may be lost.
func (c *Core) retryRound() {
	if oldest := c.reads.oldest(); oldest != nil && c.now-oldest.since >= c.ReadRetryTicks() {
		c.tally.LateReads = true
	}
	if len(c.reads.out) > 0 && c.now >= c.reads.retryAt && c.mayRead() {
		c.askRound()
	}
}

// onUnreachable takes the report of a lost message. If that may have been a round, it is repeated at the next tick.
func (c *Core) onUnreachable(id proto.MemberID) {
	c.node.ReportUnreachable(uint64(id))
	if id == c.leader {
		c.reads.retryAt = c.now
	}
}

// onReadState answers the reads of a round, and starts the next one.
func (c *Core) onReadState(s *raft.ReadState) {
	if done := c.reads.finish(s.RequestCtx); len(done) > 0 {
		c.emit(RespondToReads{reads: done, index: proto.Index(s.Index)})
		c.startRound()
	}
}
