package authactor

import (
	"context"
	"encoding/base64"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/crypto/bcrypt"

	"troupe/actors"
	"troupe/proto"
)

func TestLogin_Refusals(t *testing.T) {
	m := newTestMember(t, Config{})
	m.commit(&pb.InternalRaftRequest{
		AuthUserAdd: &pb.AuthUserAddRequest{Name: "cert", Options: &authpb.UserAddOptions{NoPassword: true}}})
	m.commit(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "bad hash", HashedPassword: "AAAA"}})
	m.onPropose = func() { t.Error("a refused login was proposed") }
	for name, want := range map[string]error{
		"alice": ErrAuthFailed, "unknown": ErrAuthFailed, "": ErrAuthFailed, "bad hash": ErrAuthFailed, "cert": ErrNoPassword,
	} {
		before := m.jobs()
		m.reads = 0
		m.login(name, "", want)
		_, err := m.CheckPassword(within(t), name, "")
		check(t, err, want)
		if m.jobs()-before != 2 || m.reads != 1 {
			t.Errorf("%q: %d jobs and %d read rounds", name, m.jobs()-before, m.reads)
		}
	}
	m.disable()
	m.login("alice", "pw", ErrNotEnabled)
	// bcrypt reports a mismatch only after the whole computation.
	check(t, bcrypt.CompareHashAndPassword(decoyHash(bcrypt.MinCost), nil), bcrypt.ErrMismatchedHashAndPassword)
}

func TestLogin_ConcurrentChanges(t *testing.T) {
	newPassword := func(m *testMember) { m.setPassword("new") }
	addBob := func(m *testMember) { m.addUser("bob") }
	for name, c := range map[string]struct {
		change         func(*testMember)
		afterRead      bool
		user, password string
		want           error
		jobs           int
	}{
		"old password":           {newPassword, false, "alice", "pw", ErrAuthFailed, 2},
		"old password, proposed": {newPassword, true, "alice", "pw", ErrAuthFailed, 2},
		"new password":           {newPassword, false, "alice", "new", nil, 2},
		"new user":               {addBob, false, "bob", "pw", nil, 2},
		"another user":           {addBob, true, "alice", "pw", nil, 1},
		"disabled":               {(*testMember).disable, false, "alice", "pw", ErrNotEnabled, 1},
	} {
		t.Run(name, func(t *testing.T) {
			m := newTestMember(t, Config{})
			m.onPropose = sync.OnceFunc(func() { c.change(m) })
			if !c.afterRead {
				m.onRead = m.onPropose
			}
			if m.login(c.user, c.password, c.want); m.jobs() != c.jobs {
				t.Errorf("%d password checks, want %d", m.jobs(), c.jobs)
			}
		})
	}
	m := newTestMember(t, Config{})
	m.disable()
	m.onRead = m.enable
	m.accepts(m.login("alice", "pw", nil))
	m.onRead = func() { m.setPassword("pw") }
	m.login("alice", "pw", ErrOldRevision)
}

func TestHashPassword(t *testing.T) {
	m := newTestMember(t, Config{})
	longest := strings.Repeat("x", passwordBytesMax)
	encoded, err := m.HashPassword(within(t), "", longest)
	check(t, err, nil)
	hash, err := base64.StdEncoding.DecodeString(encoded)
	check(t, err, nil)
	check(t, bcrypt.CompareHashAndPassword(hash, []byte(longest)), nil)
	_, err = m.HashPassword(within(t), "", longest+"x")
	check(t, err, ErrPasswordTooLong)
}

func (m *testMember) jobs() int { return int(testutil.ToFloat64(m.computed)) }

func TestActor_Flood(t *testing.T) {
	var ran []string
	m := newTestMember(t, Config{})
	submit := func(ctx context.Context, lane actors.Lane, name string) actors.Reply[struct{}] {
		j := &job{ctx: ctx, run: func() { ran = append(ran, name) }, reply: actors.NewReply[struct{}]()}
		m.submit(lane, j)
		return j.reply
	}
	impatient, leave := context.WithCancel(t.Context())
	for range waitingBound.Messages - 1 {
		submit(impatient, loginLane, "abandoned")
	}
	submit(t.Context(), loginLane, "patient")
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	_, _, err := m.Login(gone, m, "alice", "pw")
	check(t, err, context.Canceled)
	submit(t.Context(), hashLane, "hash")
	if len(ran) != 0 || m.reads != 0 || m.pending() == 0 {
		t.Fatalf("ran %q, %d read rounds, busy %t", ran, m.reads, m.pending() > 0)
	}
	leave()
	m.steps.Run(10_000)
	last := submit(t.Context(), loginLane, "last")
	check(t, m.Stop(within(t)), nil)
	if !slices.Equal(ran, []string{"hash", "patient"}) || m.pending() > 0 {
		t.Errorf("ran %q, busy %t", ran, m.pending() > 0)
	}
	_, err, _ = last.Poll()
	check(t, err, actors.ErrStopped)
}

func TestLogin_AnyNumberOfCallersWaitButTheirBytesAreBounded(t *testing.T) {
	policy, _ := newTestMember(t, Config{}).cfg.State()
	synctest.Test(t, func(t *testing.T) {
		c, err := Spawn(actors.NewSystem(actors.Config{}), Config{Workers: 1, BcryptCost: bcrypt.MinCost,
			State:   func() (*Policy, proto.Index) { return policy, 1 },
			CatchUp: func(context.Context, proto.Index) error { return nil }})
		check(t, err, nil)
		defer func() { check(t, c.Stop(t.Context()), nil) }()
		var callers sync.WaitGroup
		var ran atomic.Int64
		call := func(ctx context.Context, bytes int, run func(), want error) {
			callers.Go(func() {
				if err := c.compute(ctx, loginLane, bytes, run); !errors.Is(err, want) {
					t.Errorf("got %v, want %v", err, want)
				}
			})
		}
		busy := make(chan struct{})
		call(t.Context(), inputBytesMax, func() { <-busy }, nil)
		synctest.Wait()
		call(t.Context(), inputBytesFree+1, nil, ErrTooManyLogins)
		impatient, leave := context.WithCancel(t.Context())
		for range waitingBound.Messages {
			call(t.Context(), inputBytesFree, func() { ran.Add(1) }, nil)
			call(impatient, 1, func() { t.Error("a caller that has gone was checked") }, context.Canceled)
		}
		synctest.Wait()
		leave()
		close(busy)
		callers.Wait()
		if ran.Load() != int64(waitingBound.Messages) || c.inputBytes.Load() != 0 {
			t.Errorf("%d were checked, and %d bytes stay counted", ran.Load(), c.inputBytes.Load())
		}
	})
}

func TestLogin_UsesAllProcessorsAndGivesWayBeyondHalf(t *testing.T) {
	policy, _ := newTestMember(t, Config{}).cfg.State()
	synctest.Test(t, func(t *testing.T) {
		c, err := Spawn(actors.NewSystem(actors.Config{}), Config{BcryptCost: bcrypt.MinCost,
			State:   func() (*Policy, proto.Index) { return policy, 1 },
			CatchUp: func(context.Context, proto.Index) error { return nil }})
		check(t, err, nil)
		defer func() { check(t, c.Stop(t.Context()), nil) }()
		var callers sync.WaitGroup
		var began atomic.Int64
		busy := make(chan struct{})
		all := int64(runtime.GOMAXPROCS(0))
		for logins := int64(1); logins <= all+1; logins++ {
			callers.Go(func() { _ = c.compute(t.Context(), loginLane, 1, func() { began.Add(1); <-busy }) })
			synctest.Wait()
			if crowded := c.newPacer(nil).crowded(); began.Load() != min(logins, all) || crowded != (2*logins > all) {
				t.Errorf("of %d logins on %d processors, %d run; crowded: %t", logins, all, began.Load(), crowded)
			}
		}
		close(busy)
		callers.Wait()
	})
}
