package api

import (
	"slices"
	"testing"

	"troupe/proto"
)

func TestSpelledAsOthers(t *testing.T) {
	const stored, plain, other = "http://[10.0.0.1]:2380", "http://10.0.0.1:2380", "http://10.0.0.2:2380"
	members := &proto.Membership{Members: []proto.Member{{ID: 1, PeerURLs: []string{stored}}}}
	for self, want := range map[proto.MemberID][]string{0: {stored, other}, 2: {stored, other}, 1: {plain, other}} {
		if got := spelledAsOthers(members, self, []string{plain, "http://[10.0.0.2]:2380"}); !slices.Equal(got, want) {
			t.Errorf("member %v gets %q, want %q", self, got, want)
		}
	}
}
