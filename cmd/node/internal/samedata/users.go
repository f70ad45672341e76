package samedata

import (
	"sync/atomic"

	"troupe/authactor"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
	"troupe/storeactor"
)

// Two backups can have the same keys but different users. Suppose that the user ann was deleted, and only m1 is
// restored from a backup from before that. ann can then still read through m1. So a member that has not served since
// its restore also compares users with its peers.
//
// Users have no revisions, so a difference proves something only if both members have it at the same raft index. Under
// load, two members are seldom at the same index. So each member reports the span of indexes over which its users have
// been unchanged. The spans of two members soon overlap, and the users are compared then.

// usersSeen holds a policy, which is the set of users, roles and permissions, and the first applied index at which this
// process has seen that policy.
type usersSeen struct {
	policy *authactor.Policy
	since  proto.Index
}

// userWatch tracks since which applied index the users have been unchanged. It is safe for concurrent use.
type userWatch struct{ seen atomic.Pointer[usersSeen] }

// note records the auth policy (the users, roles and permissions) that s contains, and returns it with the first
// applied index at which it was seen. Every change to the users creates a new Policy object. So if the pointer is the
// same as before, the users have not changed in between.
func (w *userWatch) note(s *storeactor.State) usersSeen {
	policy, _ := s.Auth.(*authactor.Policy)
	now := usersSeen{policy, s.Applied}
	if earlier := w.seen.Load(); earlier != nil && earlier.policy == policy {
		now.since = min(now.since, earlier.since)
	}
	w.seen.Store(&now)
	return now
}

// span returns the digest of the users in s, with the range of raft indexes over which they are known to be unchanged.
// It returns nil if s has no authactor.Policy, the object that holds users and roles.
func (w *userWatch) span(s *storeactor.State) *peerapi.UserSpan {
	seen := w.note(s)
	if seen.policy == nil {
		return nil
	}
	return &peerapi.UserSpan{Digest: seen.policy.Digest(), First: seen.since, Last: s.Applied}
}

// sharedEntry returns a raft index that lies in both spans, if they overlap.
func sharedEntry(a, b *peerapi.UserSpan) (_ proto.Index, found bool) {
	last := min(a.Last, b.Last)
	return last, max(a.First, b.First) <= last
}
