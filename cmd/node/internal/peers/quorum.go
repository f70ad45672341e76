package peers

import (
	"context"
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
	StatusFromMetrics(ctx context.Context, clientURL string, id proto.MemberID) (peerapi.Status, error)
}

// Relief finds out when the other voters can do without a member that has lost its database.
type Relief struct {
	Client  Client
	Self    raftactor.LogMeta
	Timeout time.Duration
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
// that, which must not overlap. This member publishes no entries, so known may be an old membership, and the leader is
// asked for its own.
func (r *Relief) Check(ctx context.Context, known *proto.Membership) bool {
	leader, owed := r.Raft().Leader, r.owed
	r.owed = 0
	if leader == 0 || leader == r.Self.Member {
		return false
	}
	if known.Member(leader) == nil {
		known = r.membersAt(ctx, known, func(m *proto.Membership) bool { return m.Member(leader) != nil })
	}
	if known.Member(leader) == nil {
		return false
	}
	onlyLeader := &proto.Membership{Members: []proto.Member{{ID: leader, PeerURLs: known.Member(leader).PeerURLs}}}
	members := r.membersAt(ctx, onlyLeader, func(*proto.Membership) bool { return true })
	var mu sync.Mutex
	statuses := map[proto.MemberID]peerapi.Status{}
	completes := func(ctx context.Context, id proto.MemberID, url string) bool {
		status, err := r.status(ctx, members.Member(id), url)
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

// status asks one member. An etcd member tells how far it is only in its metrics.
func (r *Relief) status(ctx context.Context, m *proto.Member, peerURL string) (peerapi.Status, error) {
	status, err := r.Client.Status(ctx, peerURL, r.Self.Cluster, m.ID)
	if err != nil || status.ID != 0 {
		return status, err
	}
	for _, url := range m.ClientURLs {
		if status, err := r.Client.StatusFromMetrics(ctx, url, m.ID); err == nil {
			return status, nil
		}
	}
	return status, nil
}

// membersAt returns the first membership that one of some voters reports and accept takes, or an empty one.
func (r *Relief) membersAt(ctx context.Context, asked *proto.Membership,
	accept func(*proto.Membership) bool) *proto.Membership {
	found := new(proto.Membership)
	var first sync.Once
	reports := func(ctx context.Context, _ proto.MemberID, url string) bool {
		members, cluster, err := r.Client.Members(ctx, url)
		reported := &proto.Membership{Members: members}
		if err != nil || cluster != r.Self.Cluster || !accept(reported) {
			return false
		}
		first.Do(func() { found = reported })
		return true
	}
	r.Ask(ctx, asked, r.Self.Member, r.Timeout, reports)
	return found
}

// canSpare reports whether a sound leader, and the voters that follow it and have an index, are a majority without one
// member. A member that does not say how far it is does not count.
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
