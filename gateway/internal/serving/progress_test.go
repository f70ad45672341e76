package serving

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/gateway/internal/backend"
	"troupe/gateway/internal/rpcerr"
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
	// othersLag says that no other voter is further.
	othersLag bool
	// dropping says that the WAL takes no entry since stuckAt, and silent that read rounds get no answer.
	logFull, dropping, databaseBlocked, silent, syncingVote, soleVoter bool
}

// member is the raft and the store of a State.
type member struct {
	backend.RaftInfo
	backend.StoreInfo
	t     *testing.T
	s     *State
	began time.Time

	mu    sync.Mutex
	facts facts
}

func newMember(t *testing.T) *member {
	m := &member{t: t, began: time.Now().Add(-time.Hour), facts: facts{leader: 2, term: 1}}
	m.s = New(Config{Raft: m, Store: m, ElectionTimeout: time.Second, RequestTimeout: testRequestTimeout,
		ProbeQuorum: true, SyncingVote: func() bool { return m.get().syncingVote },
		PeerApplied:     func(context.Context, proto.Index) bool { return !m.get().othersLag },
		DatabaseBlocked: func() bool { return m.get().databaseBlocked }})
	t.Cleanup(m.s.Drain)
	return m
}

func readyMember(t *testing.T) *member {
	m := newMember(t)
	m.s.SetReady()
	go m.s.MonitorQuorum()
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
	s := &proto.RaftStatus{Member: 1, Leader: f.leader, Term: f.term, LogFull: f.logFull, Applied: m.State().Applied,
		Commit: m.indexAt(time.Now())}
	if f.dropping {
		s.Commit = m.indexAt(f.stuckAt)
	}
	return s
}

func (m *member) State() backend.State {
	f := m.get()
	at := time.Now().Add(-f.lag)
	if !f.stuckAt.IsZero() {
		at = f.stuckAt
	}
	return backend.State{Applied: m.indexAt(at),
		Membership: &proto.Membership{Members: []proto.Member{{ID: 1}, {ID: 2, IsLearner: f.soleVoter}}}}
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
	err := poll(ctx, func() bool { return !m.get().silent })
	return m.indexAt(time.Now()), err
}

func (m *member) WaitApplied(ctx context.Context, index proto.Index) error {
	return poll(ctx, func() bool { return m.State().Applied >= index })
}

func (m *member) serving(service string) bool {
	r, err := m.s.Health.Check(m.t.Context(), &healthpb.HealthCheckRequest{Service: service})
	return err == nil && r.Status == healthpb.HealthCheckResponse_SERVING
}

// after lets time pass, and checks the health service then.
func (m *member) after(d time.Duration, serving bool) {
	m.t.Helper()
	time.Sleep(d)
	if m.serving("") != serving || !m.serving(livenessService) {
		m.t.Errorf("serving: %v, live: %v", m.serving(""), m.serving(livenessService))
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
				go func() { read <- m.s.Linearize(t.Context()) }()
				m.after(c.after-c.before, false)
				wantError(t, "waiting read", <-read, rpcerr.ErrTryElsewhere)
				wantError(t, "new read", m.s.Linearize(t.Context()), rpcerr.ErrTryElsewhere)
				wantError(t, "watch", context.Cause(watch), rpcerr.ErrTryElsewhere)
				wantError(t, "renewals", context.Cause(renewals), rpcerr.ErrTryElsewhere)

				renewals = m.stream(m.s.EndRenewalsWhenBehind)
				m.after(900*time.Millisecond, false)
				wantError(t, "renewals of a client that came back", renewals.Err(), nil)
				m.after(time.Minute, false)
				wantError(t, "those renewals later", context.Cause(renewals), rpcerr.ErrTryElsewhere)

				m.set(func(f *facts) { *f = facts{leader: 2, term: 1, lag: 20 * time.Second} })
				m.after(time.Minute, false) // it moves, but too far behind
				m.set(func(f *facts) { f.lag = 0 })
				m.after(time.Second, true)
				wantError(t, "read after the recovery", m.s.Linearize(t.Context()), nil)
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
				wantError(t, "read", m.s.Linearize(t.Context()), nil)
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
		wantError(t, "read", m.s.Linearize(t.Context()), raftactor.ErrTimeout)
		m.set(func(f *facts) { f.othersLag = false })
		m.after(time.Second, false)
	})
}

func TestLinearize_EndsAtTheRequestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, began := readyMember(t), time.Now()
		m.set(func(f *facts) { f.silent, f.stuckAt = true, began })
		time.AfterFunc(2*time.Second, func() { m.set(func(f *facts) { f.silent = false }) })
		wantError(t, "read", m.s.Linearize(t.Context()), raftactor.ErrTimeout)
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
				m.set(func(f *facts) { f.leader, f.term, f.syncingVote = 0, 2, true })
				m.after(2400*time.Millisecond, true)
				m.set(func(f *facts) { f.leader, f.syncingVote = 2, false })
				m.after(2400*time.Millisecond, true)
				m.set(func(f *facts) { f.silent = !confirms })
				m.after(4*time.Second, confirms)
				if (watch.Err() == nil) != confirms {
					t.Errorf("the watch: %v", context.Cause(watch))
				}
			})
		})
	}
}
