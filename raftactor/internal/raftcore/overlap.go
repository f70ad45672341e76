package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/walactor"
)

// overlapSearch looks for an entry that both a follower's log and a machineless leader's WAL hold.
//
// A backfill begins at the follower's commit index. The WAL may begin a little later, for example at a snapshot that
// this member has received, and the follower may hold that entry without knowing that it is committed. Other leaders
// send a snapshot then. This one bisects: an entry that it cannot read is too old, and one that the follower rejects
// is too new.
type overlapSearch struct {
	// low and high are the first and the last entry that may be shared.
	low, high uint64
	// at is the entry that the follower is asked about. term is its term, and 0 until that has been read.
	at, term uint64
}

// beginOverlapSearch first asks about the oldest entry in memory. The rejection tells where the follower's log ends.
func (c *Core) beginOverlapSearch(b *backfill) {
	b.overlap = &overlapSearch{low: b.sent + 1, high: c.log.offset, at: c.log.offset, term: c.log.offsetTerm}
	b.checkDue = true
}

func (s *overlapSearch) bisect() { s.at, s.term = s.low+(s.high-s.low)/2, 0 }

// onRejection narrows the search, if the follower answers the present question.
func (s *overlapSearch) onRejection(m *raftpb.Message) {
	if m.GetIndex() == s.at && s.term != 0 {
		s.high = min(s.at-1, m.GetRejectHint())
		s.bisect()
	}
}

// searchOverlap takes the next step, and reports whether an overlap is still possible. done is the last read.
func (c *Core) searchOverlap(b *backfill, done pendingRead) bool {
	s := b.overlap
	switch {
	case done.backfill != b || done.after != s.at || s.term != 0:
	case done.result.Err != nil:
		s.low = s.at + 1
		s.bisect()
	default:
		s.term, b.checkDue = uint64(done.result.Found.PrevTerm), true
	}
	switch through := c.readableThrough(); {
	case s.low > s.high:
		return false
	case s.term != 0 && b.checkDue:
		c.sendAppend(b, s.at, s.term, nil)
		b.checkDue = false
	case s.term == 0 && s.at < through && c.catchUp.read.backfill == nil:
		c.catchUp.read = pendingRead{backfill: b, after: s.at}
		c.emit(ReadLog{&walactor.Read{For: b.follower(), After: proto.Index(s.at), Through: proto.Index(through)}})
	}
	return true
}
