package peers

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"troupe/proto"
)

func TestVersions_StaleResponsesDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		status, peer := &proto.RaftStatus{Member: 1}, "3.7.3"
		var members *proto.Membership
		publish := func(version string) {
			members = &proto.Membership{ClusterVersion: version,
				Members: []proto.Member{{ID: 1}, {ID: 2, PeerURLs: []string{"peer"}}}}
		}
		v := &Versions{Status: func() *proto.RaftStatus { return status }, Lifetime: time.Second,
			Membership: func() *proto.Membership { return members },
			Ask: func(ctx context.Context, _ string) (string, error) {
				if peer == "" {
					<-ctx.Done()
				}
				return peer, ctx.Err()
			}}
		for _, step := range []struct {
			what, want string
			do         func()
		}{
			{"no poll yet", "", func() { publish("") }},
			{"a new cluster elects this member", "3.7.3", func() { v.Poll(t.Context()); status.LeaderTerm = 2 }},
			{"the membership changes", "", func() { publish("3.6.0") }},
			{"the peer was replaced", "3.6.12", func() { peer = "3.6.12"; v.Poll(t.Context()) }},
			{"the term changes", "", func() { status.LeaderTerm++ }},
			{"a poll in that term", "3.6.12", func() { v.Poll(t.Context()) }},
			{"its lifetime passes", "", func() { time.Sleep(time.Second) }},
			{"the peer freezes", "", func() { v.Poll(t.Context()); peer = ""; v.Poll(t.Context()) }},
		} {
			if step.do(); v.Of(&proto.Member{ID: 2}) != step.want {
				t.Errorf("%s: the peer's version is %q, want %q", step.what, v.Of(&proto.Member{ID: 2}), step.want)
			}
		}
	})
}
