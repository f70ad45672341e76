package authactor

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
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

func TestSimpleToken_NeedsItsSecretAndItsSpelling(t *testing.T) {
	m := newTestMember(t, Config{})
	token := m.login("alice", "pw", nil)
	m.rejects("0" + token[1:])
	m.rejects(token[:secretLength-1] + "0" + token[secretLength:])
	m.rejects(strings.Replace(token, ".", ".0", 1))
	m.accepts(token)
}

// addTokens applies n logins of alice.
func (m *testMember) addTokens(n int) {
	policy, index := m.cfg.State()
	for range n {
		index++
		who := proto.Identity{User: strings.Clone("alice")}
		m.LoginsApplied([]proto.Login{{Identity: who, Index: index, Secret: "abcdefghijklmnop", Policy: policy}})
	}
	m.published.Store(&publishedPolicy{policy, index})
}

func TestLimitMemory_DropsTheLeastRecentlyUsedTokens(t *testing.T) {
	m := newTestMember(t, Config{})
	used, unused := m.login("alice", "pw", nil), m.login("alice", "pw", nil)
	m.addTokens(110_000)
	m.accepts(used)
	var sweeps sync.WaitGroup
	for _, step := range []struct{ allowed, kept int64 }{
		{1 << 40, 110_002}, {50_000, 50_000}, {0, simpleTokensMin}, {-1, simpleTokensMin},
	} {
		sweeps.Go(m.simple.sweep)
		if held := m.LimitMemory(step.allowed * simpleTokenBytes); held != step.kept*simpleTokenBytes {
			t.Errorf("with space for %d tokens, %d bytes are held", step.allowed, held)
		}
	}
	sweeps.Wait()
	m.accepts(used)
	m.rejects(unused)
	m.accepts(m.login("alice", "pw", nil))
	if n := m.simple.count(); n != simpleTokensMin {
		t.Errorf("%d tokens after a login at the limit", n)
	}
}

func TestSimpleToken_SweepSkipsTokensThatWereDroppedMeanwhile(t *testing.T) {
	m := newTestMember(t, Config{})
	m.addTokens(2 * simpleTokensMin)
	seen := 0
	for range m.simple.tokens.all {
		m.LimitMemory(0)
		seen++
	}
	if seen != simpleTokensMin && seen != simpleTokensMin+1 { // the first may be one of the dropped
		t.Errorf("%d tokens were visited", seen)
	}
}

func TestLimitMemory_WarnsOnceAMinuteOfValidTokens(t *testing.T) {
	var log strings.Builder
	m := newTestMember(t, Config{Logger: new(zerolog.New(&log)), SimpleTokenTTL: time.Hour})
	m.LimitMemory(0)
	for _, step := range []struct {
		after  time.Duration
		logins int
		want   string
	}{
		{0, simpleTokensMin, ""},
		{0, 3, `"dropped":3,`},
		{time.Second, 4, ""},
		{dropWarningInterval, 1, `"dropped":5,`},
		{2 * time.Hour, 1, ""}, // expired tokens make space
	} {
		log.Reset()
		m.clock.Advance(step.after)
		m.addTokens(step.logins)
		m.steps.Run(100)
		if got := log.String(); !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("%+v: logged %q", step, got)
		}
	}
}

// It runs in a process of its own, because what earlier tests have left would be freed while it measures.
func TestLimitMemory_CountsWhatTheHeapHolds(t *testing.T) {
	const alone = "TROUPE_TEST_OWN_HEAP"
	if os.Getenv(alone) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), alone+"=1")
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	m := newTestMember(t, Config{})
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	empty := heap()
	for _, step := range []struct{ logins, allowed int }{
		{110_000, 110_000}, {10_000, 120_000}, {0, 91_000}, {200_000, 91_000}, {0, 50_000}, {0, simpleTokensMin},
	} {
		m.LimitMemory(int64(step.allowed) * simpleTokenBytes)
		m.addTokens(step.logins)
		held := m.LimitMemory(int64(step.allowed) * simpleTokenBytes)
		used := heap() - empty
		t.Logf("%+v: %d bytes for each token", step, used/int64(step.allowed))
		if used > held || used < held/2 {
			t.Errorf("%+v: %d bytes are counted, and the heap holds %d", step, held, used)
		}
	}
	runtime.KeepAlive(m)
}
