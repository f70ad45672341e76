package peers

import (
	"testing"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

func TestCanSpare(t *testing.T) {
	type statuses = map[proto.MemberID]peerapi.Status
	links := map[proto.MemberID]bool{1: true, 2: true, 3: true, 4: true}
	leader := peerapi.Status{ID: 4, Leads: true, Links: links}
	follower := peerapi.Status{ID: 1, Follows: true}
	damaged := peerapi.Status{ID: 1, Follows: true, Damaged: true}
	etcd := peerapi.Status{}
	// Member 2 asks, and 4 is the leader that it knows.
	for name, c := range map[string]struct {
		other    proto.Member
		statuses statuses
		want     bool
	}{
		"a sound follower":          {proto.Member{ID: 1}, statuses{4: leader, 1: follower}, true},
		"two etcd members":          {proto.Member{ID: 1}, statuses{4: etcd, 1: etcd}, true},
		"a damaged one that waits":  {proto.Member{ID: 3}, statuses{4: leader, 3: damaged}, true},
		"a damaged one that leaves": {proto.Member{ID: 1}, statuses{4: leader, 1: damaged}, false},
		"a silent follower":         {proto.Member{ID: 1}, statuses{4: leader}, false},
		"a learner":                 {proto.Member{ID: 1, IsLearner: true}, statuses{4: leader, 1: follower}, false},
		"a follower without leader": {proto.Member{ID: 1}, statuses{4: leader, 1: {ID: 1}}, false},
		"a follower with a full disk": {proto.Member{ID: 1},
			statuses{4: leader, 1: {ID: 1, Follows: true, DiskFull: true}}, false},
		"a link that is cut":         {proto.Member{ID: 1}, statuses{4: {ID: 4, Leads: true}, 1: follower}, false},
		"a silent leader":            {proto.Member{ID: 1}, statuses{1: follower}, false},
		"a leader that has resigned": {proto.Member{ID: 1}, statuses{4: {ID: 4, Links: links}, 1: follower}, false},
		"a damaged leader": {proto.Member{ID: 1},
			statuses{4: {ID: 4, Leads: true, Damaged: true, Links: links}, 1: follower}, false},
	} {
		members := &proto.Membership{Members: []proto.Member{c.other, {ID: 2}, {ID: 4}}}
		if got := canSpare(2, 4, members, c.statuses); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
