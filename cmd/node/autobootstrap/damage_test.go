package autobootstrap

import (
	"fmt"
	"testing"

	"troupe/proto"
)

// following returns the replies of members 2 and 3 of cluster 7, with the leaders that they know.
func following(leaders ...proto.MemberID) (replies []Reply) {
	var members []proto.Member
	for i := range 3 {
		members = append(members, proto.Member{ID: proto.MemberID(i + 1), Name: fmt.Sprint("m", i+1),
			PeerURLs: []string{fmt.Sprint("u", i+1)}})
	}
	for i, leader := range leaders {
		m := members[i+1]
		replies = append(replies, Reply{URL: m.PeerURLs[0], Response: &Response{ID: m.ID, Name: m.Name,
			Stage: Running, Cluster: 7, Leader: leader, Members: members}})
	}
	return replies
}

func TestAssessDamaged_JoinsOnlyItsOwnCluster(t *testing.T) {
	self := listing(1, 11, 3)
	for origin, want := range map[*Origin]Conclusion{
		{Cluster: 7}: Enroll, {Members: []proto.MemberID{3, 9}}: Enroll,
		{Cluster: 8}: Wait, {Members: []proto.MemberID{9}}: Wait, {}: Wait,
	} {
		if got := AssessDamaged(&self, origin, following(2, 2)); got.Conclusion != want {
			t.Errorf("%+v: got %+v", origin, got)
		}
	}
}

func TestAssessDamaged_StaysOutOnlyAfterAnOperatorsRemoval(t *testing.T) {
	self := listing(1, 11, 3)
	for name, c := range map[string]struct {
		asked, forced, addedAgain bool
		want                      Conclusion
	}{
		"removed":                {want: Wait},
		"removed at its request": {asked: true, want: Enroll},
		"forced out":             {forced: true, want: Enroll},
		"added again":            {addedAgain: true, want: Enroll},
	} {
		replies := following(2, 2)
		for _, r := range replies {
			r.Response.FormerRemoved = true
			r.Response.Members = r.Response.Members[1:]
			if c.addedAgain {
				r.Response.Members = append(r.Response.Members, proto.Member{ID: 4, PeerURLs: self.PeerURLs()})
			}
		}
		replies[1].Response.FormerForcedOut = c.forced
		got := AssessDamaged(&self, &Origin{Cluster: 7, Member: 1, Asked: c.asked}, replies)
		if got.Conclusion != c.want || got.Replaced != (c.want == Enroll) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestQuorumWithout(t *testing.T) {
	if !QuorumWithout(1, 7, following(2, 2)) || QuorumWithout(1, 8, following(2, 2)) {
		t.Error("two of three must be a quorum of their own cluster, and of no other")
	}
	for _, leaders := range [][]proto.MemberID{nil, {2}, {2, 0}, {2, 3}, {1, 1}} {
		if QuorumWithout(1, 7, following(leaders...)) {
			t.Errorf("members that follow %v count as a quorum", leaders)
		}
	}
}
