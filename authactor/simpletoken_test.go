package authactor

import (
	"context"
	"regexp"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

func TestSimpleToken_SlidingTTL(t *testing.T) {
	m := newTestMember(t, Config{SimpleTokenTTL: 10 * time.Second})
	used, unused := m.login("alice", "pw", nil), m.login("alice", "pw", nil)
	if !regexp.MustCompile(`^[a-zA-Z]{16}\.4$`).MatchString(used) {
		t.Errorf("the token of entry 5 is %q", used)
	}
	m.addUser("bob")
	for range 3 {
		m.clock.Advance(9 * time.Second)
		m.accepts(used)
	}
	m.rejects(unused)
	if n := testing.AllocsPerRun(100, func() { _, _ = m.Identify(t.Context(), used) }); n != 0 {
		t.Errorf("%v allocations for a known token", n)
	}
	if m.clock.Advance(11 * time.Second); m.simple.count() != 0 {
		t.Error("an expired token is counted")
	}
}

func TestSimpleToken_Revocation(t *testing.T) {
	m := newTestMember(t, Config{})
	for _, revoke := range []func(){
		func() { m.setPassword("pw") },
		func() { m.disable(); m.enable() },
		func() {
			m.commit(&pb.InternalRaftRequest{AuthUserDelete: &pb.AuthUserDeleteRequest{Name: "alice"}})
			m.addUser("alice")
		},
	} {
		token := m.login("alice", "pw", nil)
		m.accepts(m.login("alice", "pw", nil))
		revoke()
		m.rejects(token) // before the actor's turn
		if m.steps.Run(100); m.simple.count() != 0 {
			t.Error("the sweep kept a revoked token")
		}
	}
	m.disable()
	if who, err := m.Identify(t.Context(), "stale"); err != nil || who.User != "" {
		t.Errorf("with auth off: %v, %v", who, err)
	}
}

func TestSimpleToken_AheadOfThePublishedState(t *testing.T) {
	m := newTestMember(t, Config{})
	before := m.published.Load()
	m.setPassword("new")
	token := m.login("alice", "new", nil)
	after := m.published.Swap(before)
	m.simple.sweep()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := m.Identify(ended, token)
	check(t, err, context.Canceled)
	m.onRead = func() { m.published.Store(after) }
	m.accepts(token)
}

func TestSimpleToken_MadeUp(t *testing.T) {
	m := newTestMember(t, Config{})
	m.commit(&pb.InternalRaftRequest{Authenticate: &pb.InternalAuthenticateRequest{Name: "root"}}) // by a JWT member
	const secret = "abcdefghijklmnop"
	for token, reads := range map[string]int{
		"": 0, ".4": 0, "x.99": 0, secret: 0, secret + ".4": 0, secret + ".-1": 0, secret + ".9.9": 0,
		secret + ".18446744073709551615": 0, secret + ".5": 1, secret + ".999999": 1,
	} {
		m.reads = 0
		if m.rejects(token); m.reads != reads {
			t.Errorf("%q: %d read rounds, want %d", token, m.reads, reads)
		}
	}
}

func TestSimpleToken_EvictsLeastRecentlyUsed(t *testing.T) {
	m := newTestMember(t, Config{})
	used, unused := m.login("alice", "pw", nil), m.login("alice", "pw", nil)
	m.accepts(used)
	var sweeps sync.WaitGroup
	for i := range simpleTokensMax - 1 {
		m.LoginsApplied([]proto.Login{{Index: proto.Index(100 + i), Secret: "abcdefghijklmnop", Policy: m.Policy()}})
		if i%20_000 == 0 {
			sweeps.Go(m.simple.sweep)
		}
	}
	sweeps.Wait()
	m.accepts(used)
	m.rejects(unused)
	if n := len(m.simple.tokens); n != simpleTokensMax {
		t.Errorf("%d tokens", n)
	}
}
