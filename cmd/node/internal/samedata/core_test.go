package samedata

import (
	"context"
	"errors"
	"slices"
	"testing"

	"troupe/cmd/node/internal/peers"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// rig is member 1, with what its core has asked for.
type rig struct {
	*core
	t       *testing.T
	effects []effect
}

func newRig(t *testing.T, voters int, cfg Config) *rig {
	cfg.Self = 1
	for id := range voters {
		cfg.Known = append(cfg.Known, proto.Member{ID: proto.MemberID(id + 1)})
	}
	r := &rig{core: newCore(&cfg, "own"), t: t}
	r.send(observed{members: &proto.Membership{Members: cfg.Known}, applied: 10})
	return r
}

func (r *rig) send(messages ...message) {
	for _, m := range messages {
		r.effects = append(r.effects, r.handle(m)...)
	}
}

func has[E effect](r *rig) bool {
	return slices.ContainsFunc(r.effects, func(e effect) bool { _, is := e.(E); return is })
}

func (r *rig) want(state string) {
	r.t.Helper()
	got := "waits"
	if has[stop](r) {
		got = "stops"
	} else if has[release](r) {
		got = "serves"
	}
	if got != state {
		r.t.Fatalf("the member %s, want: %s", got, state)
	}
}

func (r *rig) wantDataStatus(id proto.MemberID, want proto.PeerDataStatus) {
	r.t.Helper()
	if got := dataStatusIn(r.published, id); got != want {
		r.t.Fatalf("member %v has the standing %v, want %v", id, got, want)
	}
}

func same(id proto.MemberID) compared {
	return compared{peer: id, run: "a", lower: 10, higher: position{10, 5}, agreedAt: 5}
}

func other(id proto.MemberID) compared { return compared{peer: id, run: "a", proof: "other values"} }

func TestCore_StopsOnlyForAMajorityThatAnswers(t *testing.T) {
	silent := func(id proto.MemberID) compared { return compared{peer: id} }
	etcd := func(id proto.MemberID) compared { return compared{peer: id, cannotCompare: true} }
	damaged := func(id proto.MemberID) compared { return compared{peer: id, run: "a", blind: true} }
	for name, c := range map[string]struct {
		results []message
		want    string
	}{
		"all agree":                    {[]message{same(2), same(3)}, "serves"},
		"both are silent":              {[]message{silent(2), silent(3)}, "serves"},
		"both are etcd":                {[]message{etcd(2), etcd(3)}, "serves"},
		"both are damaged":             {[]message{damaged(2), damaged(3)}, "serves"},
		"one differs and one agrees":   {[]message{other(2), same(3)}, "serves"},
		"one differs and one is etcd":  {[]message{other(2), etcd(3)}, "waits"},
		"both differ":                  {[]message{other(2), other(3)}, "stops"},
		"one of them has gone since":   {[]message{other(2), silent(2), other(3)}, "waits"},
		"one of them has started anew": {[]message{other(2), compared{peer: 2, run: "b", blind: true}, other(3)}, "waits"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 3, Config{})
			r.send(c.results...)
			r.send(awaited{})
			for _, m := range c.results {
				if m.(compared).agreedAt != 0 { // such a peer is asked again
					r.send(m)
				}
			}
			r.want(c.want)
		})
	}
}

func TestCore_AJoinerBesideEtcdDoesNotWaitForAVoterThatIsDown(t *testing.T) {
	members := &proto.Membership{Members: []proto.Member{{ID: 1}, {ID: 2}, {ID: 3}}}
	r := &rig{core: newCore(&Config{Self: 1}, "own"), t: t}
	r.send(observed{members: members, applied: 10}, awaited{}, compared{peer: 3})
	r.want("waits")
	r.send(compared{peer: 2, cannotCompare: true})
	r.want("serves")
}

func TestCore_AnAgreementIsFinalOnlyWhereTheOneAheadWas(t *testing.T) {
	r := newRig(t, 3, Config{})
	r.send(compared{peer: 2, run: "a", lower: 3, higher: position{6, 5}, agreedAt: 2}, awaited{})
	r.wantDataStatus(2, proto.PeerAdmitted)
	// The index is reached, but a member from an earlier backup is still at its revision.
	r.send(compared{peer: 2, run: "a", lower: 10, higher: position{11, 6}, agreedAt: 2})
	r.want("waits")
	r.send(compared{peer: 2, run: "a", lower: 11, higher: position{12, 7}, agreedAt: 6})
	r.want("serves")
}

func TestCore_AdmitsAPeerThatRunsButDoesNotAnswer(t *testing.T) {
	r := newRig(t, 3, Config{})
	timeout := due{timer{admitTimer, 2}}
	r.send(heard{2}, timeout)
	r.wantDataStatus(2, proto.PeerUnchecked)
	r.send(timeout, heard{2}) // it was frozen, and gets its time again
	r.wantDataStatus(2, proto.PeerUnchecked)
	r.send(timeout, heard{2})
	r.wantDataStatus(2, proto.PeerAdmitted)
}

func TestCore_ASoleVoterListens(t *testing.T) {
	timeout := due{timer{kind: listenTimer}}
	call := called{"u"}
	// These stand for the answer to the last question.
	stranger, listing := callerAnswered{}, callerAnswered{otherCluster: otherCluster{2, "u"}}
	for name, c := range map[string]struct {
		past     Past
		messages []message
		want     string
	}{
		"for a while":                       {Written, nil, "waits"},
		"and nobody calls":                  {Bootstrapped, []message{timeout}, "serves"},
		"until a caller has answered":       {Restored, []message{call, timeout}, "waits"},
		"to a caller that does not list it": {Restored, []message{call, call, stranger, timeout}, "serves"},
		"to a rival after a founding":       {Bootstrapped, []message{call, listing, timeout}, "stops"},
		"also while that run serves":        {Bootstrapped, []message{timeout, call, listing}, "stops"},
		"to a rival after a restore":        {Restored, []message{call, timeout, listing}, "stops"},
		"also at a later start":             {Unwritten, []message{call, listing, timeout}, "stops"},
		"but not once it serves":            {Restored, []message{timeout, call, listing}, "serves"},
		"nor once it has taken a write":     {Written, []message{call, listing, timeout}, "serves"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 1, Config{PeersMayCall: true, Past: c.past, Heartbeat: 1})
			r.send(awaited{})
			for _, m := range c.messages {
				if response, is := m.(callerAnswered); is {
					response.early = last[askCaller](r).early
					m = response
				}
				r.send(m)
			}
			r.want(c.want)
			if reports := c.want == "serves" && slices.Contains(c.messages,
				message(listing)); has[noteOtherCluster](r) != reports {
				t.Errorf("it reports a rival: %t", !reports)
			}
		})
	}
	onLoopback := newRig(t, 1, Config{Heartbeat: 1})
	onLoopback.send(awaited{})
	onLoopback.want("serves")
}

func last[E effect](r *rig) (found E) {
	for _, e := range r.effects {
		if e, is := e.(E); is {
			found = e
		}
	}
	return found
}

func TestCore_ReportsAnotherClusterForAsLongAsItResponds(t *testing.T) {
	r := newRig(t, 3, Config{Past: Bootstrapped})
	r.send(same(2), awaited{}, same(2), called{"u"}, callerAnswered{otherCluster: otherCluster{2, "u"}})
	r.want("serves")
	if got := last[noteOtherCluster](r); got.cluster != 2 || last[arm](r).kind != otherClusterTimer {
		t.Fatalf("it reports %+v, and arms %+v", got, last[arm](r))
	}
	r.send(due{timer{kind: otherClusterTimer}})
	if got := last[noteOtherCluster](r); got.cluster != 0 {
		t.Errorf("it still reports %+v", got)
	}
}

func TestCore_TellsOldMembersFromThoseOfAnotherBackup(t *testing.T) {
	for _, c := range []struct {
		past       Past
		knows, old bool
	}{{Restored, true, true}, {Restored, false, false}, {Written, true, false}} {
		r := newRig(t, 3, Config{Past: c.past})
		for _, id := range []proto.MemberID{2, 3} { // they have found the difference first
			r.send(questioned{peerapi.Comparer{ID: id, Run: "a", Contradicts: "own"}})
		}
		for _, id := range []proto.MemberID{2, 3} {
			r.send(compared{peer: id, run: "a", listsAsStarted: c.knows})
		}
		r.want("stops")
		if cause := last[stop](r).cause; errors.Is(cause, ErrOldMembers) != c.old {
			t.Errorf("%+v: %v", c, cause)
		}
	}
}

func TestCore_APeerThatHasCaughtUpIsNeverFarBehind(t *testing.T) {
	r := newRig(t, 3, Config{})
	r.send(compared{peer: 2, run: "a", lower: 3, higher: position{10, 9}, farBehind: true})
	r.wantDataStatus(2, proto.PeerFarBehind)
	r.send(compared{peer: 2, run: "a", lower: 9, higher: position{15, 14}, farBehind: true})
	r.wantDataStatus(2, proto.PeerFarBehind)
	r.send(compared{peer: 2, run: "a", lower: 15, higher: position{20, 19}, farBehind: true})
	r.wantDataStatus(2, proto.PeerAdmitted)
}

// caller is the peer port of another cluster.
type caller struct {
	peers.Surveyed
	listed proto.Member
	quorum bool
}

func (c caller) Members(context.Context, string) ([]proto.Member, proto.ClusterID, error) {
	return []proto.Member{c.listed}, 2, nil
}

func (c caller) DowngradeEnabled(context.Context, string) (bool, error) {
	if !c.quorum {
		return false, context.DeadlineExceeded
	}
	return false, nil
}

func TestAskCaller_NeedsAQuorumThatHasRunThisMember(t *testing.T) {
	urls := []string{"http://192.0.2.1:2380"}
	self := proto.Member{Name: "m1", PeerURLs: urls}
	started := proto.Member{Name: "m1", PeerURLs: urls, ClientURLs: urls}
	for name, c := range map[string]struct {
		listed              proto.Member
		quorum, empty, want bool
	}{
		"it has run there":           {started, true, false, true},
		"a forgotten member":         {started, false, true, false},
		"an address that was reused": {proto.Member{Name: "x", PeerURLs: urls, ClientURLs: urls}, true, true, false},
		"it has data and is listed":  {self, true, false, false},
		"it is empty and listed":     {self, true, true, true},
	} {
		e := examiner{cfg: &Config{Peers: peers.Surveyor{Client: caller{listed: c.listed, quorum: c.quorum}, InTurn: true}}}
		if got := e.askCaller(t.Context(), askCaller{self: self, empty: c.empty}); (got.cluster != 0) != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestCore_ComparesAgainWithAPeerThatHasRestarted(t *testing.T) {
	r := newRig(t, 3, Config{})
	r.send(same(2))
	r.effects = nil
	r.send(questioned{peerapi.Comparer{ID: 2, Run: "a"}})
	if has[ask](r) {
		t.Error("it asks a run with which it has agreed")
	}
	r.send(questioned{peerapi.Comparer{ID: 2, Run: "b"}})
	if !has[ask](r) {
		t.Error("it does not ask the new run")
	}
	r.wantDataStatus(2, proto.PeerUnchecked)
}

func TestCore_AnInitialMemberThatHasRunBeforeStopsBeforeItVotes(t *testing.T) {
	knows := same(3)
	knows.listsAsStarted = true
	r := newRig(t, 3, Config{Past: Bootstrapped})
	r.send(knows)
	r.want("stops")
	r.wantDataStatus(3, proto.PeerUnchecked)

	// Through member 2, this run may have told its URLs.
	r = newRig(t, 3, Config{Past: Bootstrapped})
	r.send(same(2), knows)
	r.wantDataStatus(3, proto.PeerAdmitted)
}

func TestCore_ComparesWithAStrangerUntilItHasCaughtUp(t *testing.T) {
	r := newRig(t, 3, Config{})
	r.wantDataStatus(4, proto.PeerUnchecked)
	r.send(heard{4}, other(4), heard{5}, same(5), heard{6})
	r.wantDataStatus(4, proto.PeerDiffers)
	r.wantDataStatus(5, proto.PeerAdmitted)
	r.wantDataStatus(6, proto.PeerUnchecked)
	r.want("waits")
	r.send(awaited{})
	r.wantDataStatus(4, proto.PeerDiffers)
	r.wantDataStatus(6, proto.PeerAdmitted)
	r.wantDataStatus(7, proto.PeerAdmitted)

	joiner := newRig(t, 0, Config{})
	joiner.wantDataStatus(4, proto.PeerAdmitted)
}

func TestCore_ARestoredMemberKeepsOutAPeerThatKnowsIt(t *testing.T) {
	knows := same(3)
	knows.listsAsStarted = true
	r := newRig(t, 3, Config{Past: Restored})
	r.send(knows)
	r.want("waits")
	r.wantDataStatus(3, proto.PeerDiffers)

	// Through member 2, this run may have told its URLs.
	r = newRig(t, 3, Config{Past: Restored})
	r.send(same(2), knows)
	r.wantDataStatus(3, proto.PeerAdmitted)
}
