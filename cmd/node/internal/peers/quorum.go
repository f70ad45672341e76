package peers

import (
	"context"
	"sync"
	"time"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/transport/peerapi"
)

// QuorumWithout reports whether the other voters are known to have a quorum without a member that has lost its
// database. That member applies no entries, so known may be an old membership, and the leader is asked for its own.
func QuorumWithout(ctx context.Context, client *peerapi.Client, self raftactor.LogMeta, known *proto.Membership,
	leader proto.MemberID, timeout time.Duration) bool {
	if leader == 0 || leader == self.Member {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if known.Member(leader) == nil {
		known = membersAt(ctx, client, self, known, func(m *proto.Membership) bool { return m.Member(leader) != nil })
	}
	if known.Member(leader) == nil {
		return false
	}
	onlyLeader := &proto.Membership{Members: []proto.Member{{ID: leader, PeerURLs: known.Member(leader).PeerURLs}}}
	members := membersAt(ctx, client, self, onlyLeader, func(*proto.Membership) bool { return true })
	var mu sync.Mutex
	statuses := map[proto.MemberID]peerapi.Status{}
	completes := func(ctx context.Context, id proto.MemberID, url string) bool {
		status, err := client.Status(ctx, url, self.Cluster, id)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			statuses[id] = status
		}
		return canSpare(self.Member, leader, members, statuses)
	}
	return AnyOtherVoter(ctx, members, self.Member, timeout, completes)
}

// membersAt returns the first membership that one of some voters reports and accept takes, or an empty one.
func membersAt(ctx context.Context, client *peerapi.Client, self raftactor.LogMeta, asked *proto.Membership,
	accept func(*proto.Membership) bool) *proto.Membership {
	found := new(proto.Membership)
	var first sync.Once
	reports := func(ctx context.Context, _ proto.MemberID, url string) bool {
		members, cluster, err := client.Members(ctx, url)
		reported := &proto.Membership{Members: members}
		if err != nil || cluster != self.Cluster || !accept(reported) {
			return false
		}
		first.Do(func() { found = reported })
		return true
	}
	deadline, _ := ctx.Deadline()
	AnyOtherVoter(ctx, asked, self.Member, time.Until(deadline), reports)
	return found
}

// canSpare reports whether a sound leader and the voters that follow it are a majority without one member.
//
// Another member without a database counts only if its ID is higher. If m1 and m2 are both damaged, m1 therefore leaves
// and is repaired while m2 votes, and then m2. An etcd member says nothing about itself, and counts if it answers.
func canSpare(self, leader proto.MemberID, members *proto.Membership, statuses map[proto.MemberID]peerapi.Status) bool {
	leads, answered := statuses[leader]
	if !answered || leads.ID != 0 && (!leads.Leads || leads.Damaged) {
		return false
	}
	margin := 0
	for _, m := range members.Members {
		s, answered := statuses[m.ID]
		follows := answered && (s.ID == 0 || s.Follows && !s.DiskFull && (!s.Damaged || m.ID > self))
		switch {
		case m.IsLearner:
		case m.ID == leader, m.ID != self && follows && (leads.ID == 0 || leads.Links[m.ID]):
			margin++
		default:
			margin--
		}
	}
	return margin > 0
}
