package member

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/actors"
	"troupe/gateway/serving"
	"troupe/proto"
	"troupe/raftactor"
)

const testRequestTimeout = 7 * time.Second

// facts are what a test says about a member. The cluster commits an entry every millisecond.
type facts struct {
	// lag is how long the member takes to apply an entry. From stuckAt on it applies none.
	lag     time.Duration
	stuckAt time.Time
	leader  proto.MemberID
	term    proto.Term
	// electing says that the first entry of the term has not been applied.
	electing bool
	// othersLag says that no other voter is further.
	othersLag bool
	// dropping says that the WAL takes no entry since stuckAt, and silent that read rounds get no answer.
	logFull, dropping, databaseBlocked, silent, syncingVote, soleVoter, hasData, overloaded bool
}

// member is the actor with a made-up raft and store.
type member struct {
	t      *testing.T
	s      *serving.State
	client *Client
	// prepared lets the start end.
	prepared chan struct{}
	began    time.Time

	mu    sync.Mutex
	facts facts
}

func newMember(t *testing.T) *member {
	m := &member{t: t, began: time.Now().Add(-time.Hour), facts: facts{leader: 2, term: 1}}
	m.prepared = make(chan struct{})
	m.s = serving.New(serving.Config{Raft: m, WaitApplied: m.WaitApplied, ElectionTimeout: time.Second,
		RequestTimeout: testRequestTimeout})
	var err error
	m.client, err = Spawn(actors.NewSystem(actors.Config{}), Config{Serving: m.s, Observe: m.observe, Confirm: m.ReadIndex,
		Election: time.Second, RequestTimeout: testRequestTimeout,
		PeerApplied: func(context.Context, proto.Index) bool { return !m.get().othersLag },
		Tasks:       map[Task]func(context.Context) error{Prepare: func(context.Context) error { <-m.prepared; return nil }}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { wantError(t, "stop", m.client.Stop(context.Background()), nil) })
	m.client.Begin(nil)
	return m
}

func readyMember(t *testing.T) *member {
	m := newMember(t)
	close(m.prepared)
	time.Sleep(time.Second + 10*time.Millisecond)
	return m
}

func (m *member) get() facts {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.facts
}

func (m *member) set(change func(*facts)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.facts)
}

func (m *member) indexAt(at time.Time) proto.Index {
	return proto.Index(at.Sub(m.began).Milliseconds())
}

func (m *member) Status() *proto.RaftStatus {
	f := m.get()
	s := &proto.RaftStatus{Member: 1, Leader: f.leader, Term: f.term, LogFull: f.logFull, Applied: m.applied(),
		Commit: m.indexAt(time.Now()), TermApplied: f.leader != 0 && !f.electing}
	if f.dropping {
		s.Commit = m.indexAt(f.stuckAt)
	}
	return s
}

func (m *member) applied() proto.Index {
	f := m.get()
	if !f.stuckAt.IsZero() {
		return m.indexAt(f.stuckAt)
	}
	return m.indexAt(time.Now().Add(-f.lag))
}

func (m *member) observe() Facts {
	f := m.get()
	return Facts{Raft: m.Status(), Applied: m.applied(), SyncingVote: f.syncingVote, DatabaseBlocked: f.databaseBlocked,
		MayServeAlone: f.hasData, Members: &proto.Membership{Members: []proto.Member{{ID: 1}, {ID: 2,
			IsLearner: f.soleVoter}}}}
}

func poll(ctx context.Context, done func() bool) error {
	for !done() {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (m *member) ReadIndex(ctx context.Context) (proto.Index, error) {
	if m.get().overloaded {
		return 0, raftactor.ErrTooManyRequests
	}
	err := poll(ctx, func() bool { return !m.get().silent })
	return m.indexAt(time.Now()), err
}

func (m *member) WaitApplied(ctx context.Context, index proto.Index) error {
	return poll(ctx, func() bool { return m.applied() >= index })
}

func (m *member) serving(service string) bool {
	r, err := m.s.Health.Check(m.t.Context(), &healthpb.HealthCheckRequest{Service: service})
	return err == nil && r.Status == healthpb.HealthCheckResponse_SERVING
}

// after lets time pass, and checks the health service then.
func (m *member) after(d time.Duration, serving bool) {
	m.t.Helper()
	time.Sleep(d)
	if m.serving("") != serving || !m.serving("liveness") {
		m.t.Errorf("serving: %v, live: %v", m.serving(""), m.serving("liveness"))
	}
}

func (m *member) stream(register func(context.CancelCauseFunc) func() bool) context.Context {
	ctx, end := context.WithCancelCause(m.t.Context())
	register(end)
	return ctx
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestProgress_AMemberThatCannotKeepUpSendsClientsAway(t *testing.T) {
	for name, c := range map[string]struct {
		fault         facts
		before, after time.Duration
	}{
		"WAL full":      {facts{logFull: true, dropping: true}, 500 * time.Millisecond, 800 * time.Millisecond},
		"database full": {facts{databaseBlocked: true}, 500 * time.Millisecond, 800 * time.Millisecond},
		"apply stuck":   {facts{}, testRequestTimeout, testRequestTimeout + 300*time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := readyMember(t)
				watch, renewals := m.stream(m.s.EndWhenBehind), m.stream(m.s.EndRenewalsWhenBehind)
				m.set(func(f *facts) { *f = c.fault; f.leader, f.term, f.stuckAt = 2, 1, time.Now() })
				m.after(c.before, true)
				read := make(chan error, 1)
				go func() { read <- m.s.Linearize(t.Context(), func() {}) }()
				m.after(c.after-c.before, false)
				wantError(t, "waiting read", <-read, serving.ErrTryElsewhere)
				wantError(t, "new read", m.s.Linearize(t.Context(), func() {}), serving.ErrTryElsewhere)
				wantError(t, "watch", context.Cause(watch), serving.ErrTryElsewhere)
				wantError(t, "renewals", context.Cause(renewals), serving.ErrTryElsewhere)

				renewals = m.stream(m.s.EndRenewalsWhenBehind)
				m.after(testRequestTimeout-100*time.Millisecond, false)
				wantError(t, "renewals of a client that came back", renewals.Err(), nil)
				m.after(time.Minute, false)
				wantError(t, "those renewals later", context.Cause(renewals), serving.ErrTryElsewhere)

				m.set(func(f *facts) { *f = facts{leader: 2, term: 1, lag: 20 * time.Second} })
				m.after(time.Minute, false) // it moves, but too far behind
				m.set(func(f *facts) { f.lag = 0 })
				m.after(time.Second, true)
				wantError(t, "read after the recovery", m.s.Linearize(t.Context(), func() {}), nil)
				wantError(t, "new watch", m.s.KeepingUp().Err(), nil)
			})
		})
	}
}

func TestProgress_ClientsStayIfNoMemberIsBetter(t *testing.T) {
	for name, change := range map[string]func(*facts){
		"slow disk":                    func(f *facts) { f.lag = 6500 * time.Millisecond },
		"slow WAL with little space":   func(f *facts) { f.lag, f.logFull = 3*time.Second, true },
		"full, and has all the others": func(f *facts) { f.logFull, f.databaseBlocked = true, true },
		"sole voter":                   func(f *facts) { f.soleVoter, f.databaseBlocked, f.lag = true, true, time.Second },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := readyMember(t)
				watch := m.stream(m.s.EndWhenBehind)
				m.set(change)
				m.after(time.Minute, true)
				wantError(t, "read", m.s.Linearize(t.Context(), func() {}), nil)
				wantError(t, "watch", watch.Err(), nil)
			})
		})
	}
}

func TestProgress_NoMemberLeavesIfAllLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := readyMember(t)
		watch := m.stream(m.s.EndWhenBehind)
		m.set(func(f *facts) { f.stuckAt, f.othersLag = time.Now(), true })
		m.after(time.Minute, true)
		wantError(t, "watch", watch.Err(), nil)
		wantError(t, "read", m.s.Linearize(t.Context(), func() {}), raftactor.ErrTimeout)
		m.set(func(f *facts) { f.othersLag = false })
		m.after(time.Second, false)
	})
}

func TestLinearize_EndsAtTheRequestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, began := readyMember(t), time.Now()
		m.set(func(f *facts) { f.silent, f.stuckAt = true, began })
		time.AfterFunc(2*time.Second, func() { m.set(func(f *facts) { f.silent = false }) })
		wantError(t, "read", m.s.Linearize(t.Context(), func() {}), raftactor.ErrTimeout)
		if took := time.Since(began); took != testRequestTimeout {
			t.Errorf("it took %v", took)
		}
	})
}

func TestProgress_AReconnectedMemberServesOnceItHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := readyMember(t)
		m.set(func(f *facts) { f.silent, f.stuckAt = true, time.Now() })
		m.after(time.Minute, false)
		m.set(func(f *facts) { f.silent = false })
		m.after(3*time.Second, false) // installs a snapshot
		wantError(t, "watch", m.s.KeepingUp().Err(), nil)
		m.set(func(f *facts) { f.stuckAt = time.Time{} })
		m.after(300*time.Millisecond, true)
		m.s.SetStopping()
		m.after(time.Second, false)
	})
}

func TestQuorumMonitor_OutlastsAnElectionOnSlowDisks(t *testing.T) {
	for name, confirms := range map[string]bool{"the leader confirms": true, "it never does": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := readyMember(t)
				watch, end := context.WithCancelCause(t.Context())
				defer m.s.EndWithoutLeader(end)()
				m.set(func(f *facts) { f.silent = true })
				m.after(2*time.Second, true)
				m.set(func(f *facts) { f.leader, f.term, f.syncingVote, f.electing = 0, 2, true, true })
				m.after(2400*time.Millisecond, true)
				m.set(func(f *facts) { f.leader, f.syncingVote = 2, false })
				m.after(2400*time.Millisecond, true)
				m.set(func(f *facts) { f.silent = !confirms })
				m.after(6*time.Second, confirms)
				m.after(9*time.Second, confirms)
				if (watch.Err() == nil) != confirms {
					t.Errorf("the watch: %v", context.Cause(watch))
				}
			})
		})
	}
}

// A client must be sent away in time to renew a lease of 10 s, and a slow first round must not send it away.
func TestQuorumMonitor_NoticesACutBeforeTheFirstRoundOfATerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := readyMember(t)
		m.set(func(f *facts) { f.silent, f.leader = true, 0 })
		m.after(2*time.Second, true)
		m.set(func(f *facts) { f.leader, f.term = 2, 2 })
		m.after(4900*time.Millisecond, true)
		m.after(500*time.Millisecond, false)
	})
}

func TestQuorumMonitor_ALateApplyDoesNotHideACut(t *testing.T) {
	for _, beforeElection := range []time.Duration{0, 2 * time.Second, 4500 * time.Millisecond} {
		for _, applied := range []time.Duration{9 * time.Second, 11 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				m := readyMember(t)
				m.set(func(f *facts) { f.silent = true })
				m.after(beforeElection, true)
				m.set(func(f *facts) { f.term, f.electing = 2, true })
				m.after(applied-beforeElection, true)
				m.set(func(f *facts) { f.electing = false })
				m.after(12500*time.Millisecond-applied, false)
			})
		}
	}
}

func TestQuorumMonitor_OutlastsElectionsButNotPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t)
		close(m.prepared)
		open := func(register func(context.CancelCauseFunc) func()) context.Context {
			ctx, end := context.WithCancelCause(t.Context())
			register(end)
			return ctx
		}
		keepalive, watch := open(m.s.EndWithoutQuorum), open(m.s.EndWithoutLeader)
		want := func(what string, milliseconds time.Duration, lost, keepaliveEnded, watchEnded bool) {
			time.Sleep(milliseconds * time.Millisecond)
			got := [3]bool{m.client.State() == Degraded, keepalive.Err() != nil, watch.Err() != nil}
			if got != [3]bool{lost, keepaliveEnded, watchEnded} {
				t.Errorf("%s: quorum lost, keepalive ended, watch ended: %v", what, got)
			}
		}
		m.set(func(f *facts) { f.overloaded = true })
		want("overload", 10_240, false, false, false)
		m.set(func(f *facts) { f.overloaded, f.silent, f.leader = false, true, 0 })
		want("slow election", 2400, false, false, false)
		m.set(func(f *facts) { f.silent, f.leader = false, 2 })
		want("new leader", 10, false, false, false)
		m.set(func(f *facts) { f.silent = true })
		want("partition", 1000, false, false, false)
		m.set(func(f *facts) { f.leader = 0 })
		want("without a leader", 1750, true, true, false)
		keepalive = open(m.s.EndWithoutQuorum)
		want("client reconnects at once", 1000, true, false, false)
		want("and is shed again", 250, true, true, false)
		want("three timeouts without a leader", 250, true, true, true)
		m.set(func(f *facts) { f.silent, f.leader = false, 2 })
		want("healed", 10, false, true, true)

		keepalive, watch = open(m.s.EndWithoutQuorum), open(m.s.EndWithoutLeader)
		m.set(func(f *facts) { f.silent = true })
		want("slow rounds", 4900, false, false, false)
		want("hears the leader, but cannot answer", 500, true, true, false)
		want("and the watch stays", 8500, true, true, false)
		want("but not for good", 500, true, true, true)
	})
}
