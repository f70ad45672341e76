package peers

import (
	"context"
	"strings"
	"testing"
	"time"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// restarted is m1, which follows m2, and which m3 has not dialed.
type restarted struct {
	DialBack
	raft    proto.RaftStatus
	members []proto.Member
	oneWay  proto.MemberID
	uptime  time.Duration
}

func newRestarted() *restarted {
	r := &restarted{raft: proto.RaftStatus{Member: 1, Leader: 2}, oneWay: 3, uptime: time.Minute, members: []proto.Member{
		{ID: 1, PeerURLs: []string{"https://m1.example:2380"}}, {ID: 2, Name: "m2"}, {ID: 3, Name: "m3"},
	}}
	r.OneWay = func(id proto.MemberID) bool { return id == r.oneWay }
	return r
}

func (r *restarted) awaited() string {
	return r.Awaited(&r.raft, &proto.Membership{Members: r.members}, r.uptime)
}

func TestDialBack_Ends(t *testing.T) {
	for name, change := range map[string]func(*restarted){
		"m3 has dialed, or is down":   func(r *restarted) { r.oneWay = 0 },
		"m3 is a learner":             func(r *restarted) { r.members[2].IsLearner = true },
		"one direction stays blocked": func(r *restarted) { r.uptime = dialBackMax },
		"m1 leads":                    func(r *restarted) { r.raft.Leader = 1 },
		"m1 is removed":               func(r *restarted) { r.members = r.members[1:] },
		"m1 has an IPv4 address":      func(r *restarted) { r.members[0].PeerURLs[0] = "https://192.0.2.1:2380" },
		"m1 has an IPv6 address":      func(r *restarted) { r.members[0].PeerURLs[0] = "https://[2001:db8::1]:2380" },
	} {
		r := newRestarted()
		if got := r.awaited(); !strings.HasPrefix(got, "m3 ") || !strings.Contains(got, "30s") {
			t.Fatalf("it waits for %q", got)
		}
		change(r)
		if got := r.awaited(); got != "" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestDialBack_WaitsOnceAndOnlyAsAVoter(t *testing.T) {
	r := newRestarted()
	for i, step := range []struct {
		learner bool
		oneWay  proto.MemberID
		waits   bool
	}{{true, 3, false}, {false, 3, true}, {false, 0, false}, {false, 2, false}} {
		r.members[0].IsLearner, r.oneWay = step.learner, step.oneWay
		if got := r.awaited(); (got != "") != step.waits {
			t.Errorf("step %d: %q", i, got)
		}
	}
}

func TestDialBack_IsShorterForANameWithoutAnAddress(t *testing.T) {
	r := newRestarted()
	r.members[2].PeerURLs = []string{"https://m3.example:2380"}
	for i, step := range []struct {
		unresolved   proto.MemberID
		uptime       time.Duration
		asked, waits bool
	}{
		{1, unresolvedMax - time.Second, true, true},
		{2, unresolvedMax, true, true},
		{1, unresolvedMax, true, false},
		{2, unresolvedMax, false, false},
	} {
		asked := false
		r.Status = func(context.Context, proto.MemberID, string) (peerapi.Status, error) {
			asked = true
			return peerapi.Status{Unresolved: []proto.MemberID{step.unresolved}}, nil
		}
		r.uptime = step.uptime
		r.AskVoters(t.Context(), 1, &proto.Membership{Members: r.members}, r.uptime)
		if got := r.awaited(); asked != step.asked || (got != "") != step.waits {
			t.Errorf("step %d: asked is %v, and it waits for %q", i, asked, got)
		}
	}
}
