package peers

import (
	"context"
	"math"
	"sync"
	"time"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/transport/peerapi"
)

// Client is the part of peerapi.Client that Relief uses.
type Client interface {
	Members(ctx context.Context, peerURL string) ([]proto.Member, proto.ClusterID, error)
	Status(ctx context.Context, peerURL string, cluster proto.ClusterID, id proto.MemberID) (peerapi.Status, error)
	DowngradeEnabled(ctx context.Context, peerURL string) (bool, error)
}

// Relief checks whether the other voters would keep a working quorum without this member. A member that has lost its
// database keeps voting until that is so, and only then leaves to be repaired.
type Relief struct {
	Client Client
	Self   raftactor.LogMeta
	// Timeout limits one round of requests to the peers. Lag limits how long a peer that runs etcd may take to apply all
	// committed entries.
	Timeout, Lag time.Duration
	// Ask is AnyOtherVoter, except in simulations, which replace it.
	Ask func(ctx context.Context, members *proto.Membership, self proto.MemberID, timeout time.Duration,
		ask func(ctx context.Context, id proto.MemberID, peerURL string) bool) bool
	// Raft returns this member's status.
	Raft func() *proto.RaftStatus

	// owed is the index that the other voters must have reached in the next call of Check. It is the highest commit index
	// that the previous call saw, or 0 if that call got no status from the leader. The current commit index would not do,
	// because under load the members are always slightly behind it.
	owed proto.Index
}

// Check reports whether the other voters have caught up and form a quorum without this member. At least two calls are
// needed: one records the commit index, and the next checks that the voters have reached it. Calls must not overlap.
//
// known is this member's view of the membership, which may be outdated. Check uses it only to find the leader, and
// requests the current membership from the leader.
func (r *Relief) Check(ctx context.Context, known *proto.Membership) bool {
	leader, owed := r.Raft().Leader, r.owed
	r.owed = 0
	if leader == r.Self.Member || known.Member(leader) == nil {
		return false
	}
	members := r.membersAt(ctx, known.Member(leader))
	var mu sync.Mutex
	statuses := map[proto.MemberID]peerapi.Status{}
	completes := func(ctx context.Context, id proto.MemberID, url string) bool {
		status, err := r.status(ctx, id, url, leader, members)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			statuses[id] = status
		}
		return canSpare(r.Self.Member, leader, members, statuses, owed)
	}
	spared := r.Ask(ctx, members, r.Self.Member, r.Timeout, completes)
	if leads := statuses[leader]; leads.Leads {
		r.owed = max(leads.Commit, r.Raft().Commit)
	}
	return spared && owed != 0
}

// status returns the status of one peer. A peer that runs etcd reports no such status, so the function calls
// DowngradeEnabled on it instead. etcd responds to that request only after a linearizable read. A response therefore
// proves that the peer has a leader and has applied all committed entries.
func (r *Relief) status(ctx context.Context, id proto.MemberID, peerURL string, leader proto.MemberID,
	members *proto.Membership) (peerapi.Status, error) {
	status, err := r.Client.Status(ctx, peerURL, r.Self.Cluster, id)
	if err != nil || status.ID != 0 {
		return status, err
	}
	ctx, cancel := context.WithTimeout(ctx, r.Lag)
	defer cancel()
	if _, err := r.Client.DowngradeEnabled(ctx, peerURL); err != nil {
		return status, err
	}
	status = peerapi.Status{Leads: id == leader, Follows: id != leader, Applied: math.MaxUint64,
		Links: map[proto.MemberID]bool{}}
	for _, m := range members.Members {
		// Assume that an etcd member reaches every peer. A follower that the leader does not reach will soon report in its
		// own status that it does not follow.
		status.Links[m.ID] = true
	}
	return status, nil
}

// membersAt requests the membership from the leader. It returns an empty membership if the request fails.
func (r *Relief) membersAt(ctx context.Context, leader *proto.Member) *proto.Membership {
	found := new(proto.Membership)
	var first sync.Once
	reports := func(ctx context.Context, _ proto.MemberID, url string) bool {
		members, cluster, err := r.Client.Members(ctx, url)
		if err != nil || cluster != r.Self.Cluster {
			return false
		}
		first.Do(func() { found.Members = members })
		return true
	}
	asked := &proto.Membership{Members: []proto.Member{{ID: leader.ID, PeerURLs: leader.PeerURLs}}}
	r.Ask(ctx, asked, r.Self.Member, r.Timeout, reports)
	return found
}

// canSpare reports whether the cluster keeps a quorum without the member self. The leader's database must be intact.
// The leader and the voters that follow it must be a majority of all voters, not counting self. A voter counts only if
// the leader reaches it, it has reached the raft index owed, and it can accept further entries (see keepsUp).
//
// Another voter that has lost its database counts only if its ID is higher than self. This keeps two such members from
// leaving at the same time. If m1 and m2 have both lost their databases, m1 leaves and is repaired while m2 still
// votes, and m2 follows afterwards.
func canSpare(self, leader proto.MemberID, members *proto.Membership, statuses map[proto.MemberID]peerapi.Status,
	owed proto.Index) bool {
	leads := statuses[leader]
	if !leads.Leads || leads.Damaged {
		return false
	}
	margin := 0
	for _, m := range members.Members {
		s := statuses[m.ID]
		connected := m.ID == leader || s.Follows && leads.Links[m.ID]
		switch {
		case m.IsLearner:
		case m.ID != self && connected && keepsUp(&s, owed) && (!s.Damaged || m.ID > self):
			margin++
		default:
			margin--
		}
	}
	return margin > 0
}

// keepsUp reports whether a member has reached the index owed and can accept further entries. It normally compares the
// applied index, because only an applied entry is known to be on that member's disk. A member that has lost its
// database applies nothing, so its commit index is compared instead.
func keepsUp(s *peerapi.Status, owed proto.Index) bool {
	switch {
	case s.DiskFull, s.Stopping:
		return false
	case s.Damaged:
		return s.Commit >= owed
	}
	return s.Applied >= owed && !s.Behind
}
