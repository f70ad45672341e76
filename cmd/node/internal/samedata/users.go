package samedata

import (
	"sync/atomic"

	"troupe/authactor"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
	"troupe/storeactor"
)

// Two backups can have the same keys and other users. If m1 restores the one from before ann was deleted, she reads
// there. So a member that has not served since its restore also compares users.
//
// Users have no history, so only a difference at one and the same entry proves anything. Members under load are seldom
// at the same entry. But each knows since which entry its users are unchanged, and those spans soon overlap.

// usersSeen is a policy, and the first entry after which this run has seen it.
type usersSeen struct {
	policy *authactor.Policy
	since  proto.Index
}

// userWatch notices when the users have changed. It is safe for concurrent use.
type userWatch struct{ seen atomic.Pointer[usersSeen] }

// note takes a state. Each change of users makes a new policy, so one that was seen earlier has held all the time.
func (w *userWatch) note(s *storeactor.State) usersSeen {
	policy, _ := s.Auth.(*authactor.Policy)
	now := usersSeen{policy, s.Applied}
	if earlier := w.seen.Load(); earlier != nil && earlier.policy == policy {
		now.since = min(now.since, earlier.since)
	}
	w.seen.Store(&now)
	return now
}

// span describes the users of a state. It is nil if that has no policy.
func (w *userWatch) span(s *storeactor.State) *peerapi.UserSpan {
	seen := w.note(s)
	if seen.policy == nil {
		return nil
	}
	return &peerapi.UserSpan{Digest: seen.policy.Digest(), First: seen.since, Last: s.Applied}
}

// sharedEntry returns an entry that lies in both spans, if there is one.
func sharedEntry(a, b *peerapi.UserSpan) (_ proto.Index, found bool) {
	last := min(a.Last, b.Last)
	return last, max(a.First, b.First) <= last
}
