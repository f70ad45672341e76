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

// Relief finds out when the other voters can do without a member that has lost its database.
type Relief struct {
	Client Client
	Self   raftactor.LogMeta
	// Timeout bounds a round of questions, and Lag how long an etcd member may need to catch up.
	Timeout, Lag time.Duration
	// Ask is AnyOtherVoter, or what a simulation has in its place.
	Ask func(ctx context.Context, members *proto.Membership, self proto.MemberID, timeout time.Duration,
		ask func(ctx context.Context, id proto.MemberID, peerURL string) bool) bool
	// Raft returns this member's status.
	Raft func() *proto.RaftStatus

	// owed is what the others must have: the highest commit index that the last check knew of, if it heard the leader.
	// Under load nobody has the present one.
	owed proto.Index
}

// Check reports whether the other voters are known to have caught up, and to be a quorum. It takes two calls to know
// that, which must not overlap. This member may be behind, so known only serves to find the leader, which is asked
// for the membership.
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

// status asks one member. An etcd member tells nothing about itself. But it answers the question about a downgrade only
// after a linearizable read, and so when it follows a leader and has applied all that is committed.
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
		status.Links[m.ID] = true // a follower that it does not reach soon says so itself
	}
	return status, nil
}

// membersAt returns the membership that the leader reports, or an empty one.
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

// canSpare reports whether a sound leader, and the voters that follow it and have an index, are a majority without one
// member.
//
// Another member without a database counts only if its ID is higher. If m1 and m2 are both damaged, m1 therefore leaves
// and is repaired while m2 votes, and then m2.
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

// keepsUp reports whether a member has an index, and takes further entries. Only an applied entry is known to be on its
// disk, but a damaged member applies none.
func keepsUp(s *peerapi.Status, owed proto.Index) bool {
	switch {
	case s.DiskFull, s.Stopping:
		return false
	case s.Damaged:
		return s.Commit >= owed
	}
	return s.Applied >= owed && !s.Behind
}
