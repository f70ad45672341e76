package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/walactor"
)

// overlapSearch searches for an entry that is both in a follower's log and in the WAL of a log-only leader, which is a
// leader without a usable database.
//
// A backfill, the sending of old entries from the WAL, normally begins at the follower's commit index. The leader's WAL
// may begin a little later, for example at a snapshot that the leader once received. The follower may hold the entry at
// that later index without knowing that it is committed. An ordinary leader sends a snapshot in this case. A log-only
// leader has no snapshot, so it does a binary search: an entry that it cannot read from its WAL is too old, and an
// entry that the follower rejects is too new.
type overlapSearch struct {
	// low and high bound the indexes of the entries that both logs may hold, inclusively.
	low, high uint64
	// at is the index that the search currently tries. term is the term of that entry, or 0 until it has been read from
	// the WAL.
	at, term uint64
}

// beginOverlapSearch starts the search where the leader's log in memory begins. The follower's rejection of that
// index shows where the follower's log ends.
func (c *Core) beginOverlapSearch(b *backfill) {
	b.overlap = &overlapSearch{low: b.sent + 1, high: c.log.offset, at: c.log.offset, term: c.log.offsetTerm}
	b.checkDue = true
}

func (s *overlapSearch) bisect() { s.at, s.term = s.low+(s.high-s.low)/2, 0 }

// onRejection narrows the search if m rejects the index that the search currently tries.
func (s *overlapSearch) onRejection(m *raftpb.Message) {
	if m.GetIndex() == s.at && s.term != 0 {
		s.high = min(s.at-1, m.GetRejectHint())
		s.bisect()
	}
}

// searchOverlap takes the next step of the search, and reports whether an overlap is still possible. done is the WAL
// read that has finished in this turn, if any.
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
