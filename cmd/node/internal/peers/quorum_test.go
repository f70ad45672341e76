package peers

import (
	"context"
	"testing"
	"time"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/transport/peerapi"
)

func TestCanSpare(t *testing.T) {
	type statuses = map[proto.MemberID]peerapi.Status
	const owed = 100
	links := map[proto.MemberID]bool{1: true, 2: true, 3: true, 4: true}
	leader := peerapi.Status{ID: 4, Leads: true, Links: links, Applied: owed}
	follower := peerapi.Status{ID: 1, Follows: true, Commit: owed, Applied: owed}
	damaged := peerapi.Status{ID: 1, Follows: true, Commit: owed, Damaged: true, Behind: true}
	with := func(s peerapi.Status, change func(*peerapi.Status)) peerapi.Status {
		change(&s)
		return s
	}
	// Member 2 asks, and 4 is the leader that it knows.
	for name, c := range map[string]struct {
		other    proto.Member
		statuses statuses
		want     bool
	}{
		"a sound follower":          {proto.Member{ID: 1}, statuses{4: leader, 1: follower}, true},
		"members that tell nothing": {proto.Member{ID: 1}, statuses{4: {}, 1: {}}, false},
		"a damaged one that waits":  {proto.Member{ID: 3}, statuses{4: leader, 3: damaged}, true},
		"a damaged one that leaves": {proto.Member{ID: 1}, statuses{4: leader, 1: damaged}, false},
		"a damaged one that is behind": {proto.Member{ID: 3},
			statuses{4: leader, 3: with(damaged, func(s *peerapi.Status) { s.Commit-- })}, false},
		"a silent follower": {proto.Member{ID: 1}, statuses{4: leader}, false},
		"a learner":         {proto.Member{ID: 1, IsLearner: true}, statuses{4: leader, 1: follower}, false},
		"a follower without leader": {proto.Member{ID: 1},
			statuses{4: leader, 1: with(follower, func(s *peerapi.Status) { s.Follows = false })}, false},
		"a follower that is behind": {proto.Member{ID: 1},
			statuses{4: leader, 1: with(follower, func(s *peerapi.Status) { s.Applied-- })}, false},
		"a follower that cannot keep up": {proto.Member{ID: 1},
			statuses{4: leader, 1: with(follower, func(s *peerapi.Status) { s.Behind = true })}, false},
		"a follower that stops": {proto.Member{ID: 1},
			statuses{4: leader, 1: with(follower, func(s *peerapi.Status) { s.Stopping = true })}, false},
		"a follower with a full disk": {proto.Member{ID: 1},
			statuses{4: leader, 1: with(follower, func(s *peerapi.Status) { s.DiskFull = true })}, false},
		"a link that is cut": {proto.Member{ID: 1},
			statuses{4: with(leader, func(s *peerapi.Status) { s.Links = nil }), 1: follower}, false},
		"a silent leader": {proto.Member{ID: 1}, statuses{1: follower}, false},
		"a leader that has resigned": {proto.Member{ID: 1},
			statuses{4: with(leader, func(s *peerapi.Status) { s.Leads = false }), 1: follower}, false},
		"a damaged leader": {proto.Member{ID: 1},
			statuses{4: with(leader, func(s *peerapi.Status) { s.Damaged, s.Commit = true, owed }), 1: follower}, false},
	} {
		members := &proto.Membership{Members: []proto.Member{c.other, {ID: 2}, {ID: 4}}}
		if got := canSpare(2, 4, members, c.statuses, owed); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// fakePeers are members 2 and 3. One without a status is an etcd member.
type fakePeers struct {
	members  []proto.Member
	statuses map[proto.MemberID]peerapi.Status
	// lagging is the peer URL at which a linearizable read does not end.
	lagging string
}

func (f *fakePeers) Members(context.Context, string) ([]proto.Member, proto.ClusterID, error) {
	return f.members, 1, nil
}

func (f *fakePeers) Status(_ context.Context, _ string, _ proto.ClusterID, id proto.MemberID) (peerapi.Status, error) {
	return f.statuses[id], nil
}

func (f *fakePeers) DowngradeEnabled(ctx context.Context, peerURL string) (bool, error) {
	if peerURL == f.lagging {
		<-ctx.Done()
		return false, ctx.Err()
	}
	return false, nil
}

// newRelief returns the check of member 1, whose leader is 2.
func newRelief(t *testing.T) (peers *fakePeers, check func() bool) {
	peers = &fakePeers{}
	for i, url := range []string{"one", "two", "three"} {
		peers.members = append(peers.members, proto.Member{ID: proto.MemberID(i + 1), PeerURLs: []string{url}})
	}
	relief := &Relief{Client: peers, Self: raftactor.LogMeta{Member: 1, Cluster: 1}, Timeout: time.Minute,
		Lag: time.Millisecond, Ask: AnyOtherVoter,
		Raft: func() *proto.RaftStatus { return &proto.RaftStatus{Leader: 2, Commit: 5} }}
	return peers, func() bool { return relief.Check(t.Context(), &proto.Membership{Members: peers.members}) }
}

func TestRelief_WaitsUntilTheOthersHaveWhatWasCommittedAtTheLastCheck(t *testing.T) {
	peers, check := newRelief(t)
	for _, step := range []struct {
		leader, follower proto.Index
		want             bool
	}{{100, 100, false}, {200, 99, false}, {300, 199, false}, {400, 300, true}} {
		peers.statuses = map[proto.MemberID]peerapi.Status{
			2: {ID: 2, Leads: true, Commit: step.leader, Applied: step.leader, Links: map[proto.MemberID]bool{3: true}},
			3: {ID: 3, Follows: true, Applied: step.follower}}
		if got := check(); got != step.want {
			t.Errorf("%+v: got %t", step, got)
		}
	}
}

func TestRelief_CountsAnEtcdMemberOnceItReadsLinearizably(t *testing.T) {
	peers, check := newRelief(t)
	peers.lagging = "three"
	for range 3 {
		if check() {
			t.Fatal("a member counts that is behind")
		}
	}
	if peers.lagging = ""; !check() {
		t.Error("two etcd members that have caught up are no quorum")
	}
}
