package raftcore

import (
	"go.etcd.io/raft/v3"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/rafterr"
)

// onRead takes a read, or refuses it. While the disk is stalled others may have elected another leader by now; a sole
// voter knows that they have not, and its reads need no disk.
func (c *Core) onRead(m *Read) {
	switch {
	case c.stalled() && !c.soleVoter():
		c.failReads([]*Read{m}, rafterr.ErrDiskStalled)
	case c.reads.count() >= limits.ReadsWaitingMax:
		c.failReads([]*Read{m}, rafterr.ErrTooManyRequests)
	default:
		m.since = c.now
		c.reads.waiting = append(c.reads.waiting, m)
	}
}

func (c *Core) failReads(gone []*Read, err error) {
	c.tally.FailedReads += len(gone)
	c.emit(AnswerReads{reads: gone, err: err})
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

// startRound asks one round for all reads that wait, when none is out.
func (c *Core) startRound() {
	if len(c.reads.waiting) > 0 && !c.reads.outstanding() && c.mayRead() {
		c.node.ReadIndex(c.reads.start(c.cfg.NextID(), c.now))
	}
}

// retryRound asks again when the answer is late: the question, or the answer, may be lost. It waits at most an
// election timeout, so that one lost message does not look like a lost quorum.
func (c *Core) retryRound() {
	if !c.reads.outstanding() || !c.mayRead() {
		return
	}
	if c.now-c.reads.asked >= max(1, min(c.cfg.RequestTicks/limits.ReadRetryPart, c.cfg.ElectionTicks)) {
		c.node.ReadIndex(c.reads.again(c.cfg.NextID(), c.now))
	}
}

// onReadState answers the round that is out, and starts the next one.
func (c *Core) onReadState(s *raft.ReadState) {
	if done := c.reads.finish(s.RequestCtx); done != nil {
		c.emit(AnswerReads{reads: done, index: proto.Index(s.Index)})
		c.startRound()
	}
}
