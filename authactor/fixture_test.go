package authactor

import (
	"context"
	"encoding/base64"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/crypto/bcrypt"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
)

type publishedPolicy struct {
	policy *Policy
	index  proto.Index
}

// testMember is a Client with a log that applies at once. Auth is on, and root and alice have the password "pw".
type testMember struct {
	*Client
	t         *testing.T
	clock     *actorstest.ManualClock
	steps     *actorstest.Stepper
	published atomic.Pointer[publishedPolicy]
	// onRead and onPropose stand for entries that commit during a login.
	onRead, onPropose func()
	reads             int
}

func check(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v", err, want)
	}
}

func newTestMember(t *testing.T, cfg Config) *testMember {
	m := &testMember{t: t, clock: actorstest.NewManualClock(), steps: actorstest.NewStepper(1),
		onRead: func() {}, onPropose: func() {}}
	empty, err := LoadPolicy(nil)
	check(t, err, nil)
	m.published.Store(&publishedPolicy{policy: empty.(*Policy)})
	cfg.BcryptCost, cfg.Workers = bcrypt.MinCost, 1
	cfg.State = func() (*Policy, proto.Index) {
		p := m.published.Load()
		return p.policy, p.index
	}
	cfg.CatchUp = func(ctx context.Context, _ proto.Index) error { return m.Linearize(ctx) }
	m.Client, err = Spawn(actors.NewSystem(actors.Config{Clock: m.clock, Dispatcher: m.steps}), cfg)
	check(t, err, nil)
	m.addUser("root")
	m.addUser("alice")
	m.commit(&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}})
	m.enable()
	return m
}

func (m *testMember) Linearize(ctx context.Context) error {
	m.reads++
	m.onRead()
	return ctx.Err()
}

func (m *testMember) Propose(_ context.Context, r *pb.InternalRaftRequest) (*proto.Result, error) {
	m.onPropose()
	return &proto.Result{Revision: 1, Login: m.commit(r)}, nil
}

func (m *testMember) commit(r *pb.InternalRaftRequest) *proto.Login {
	policy, index := m.cfg.State()
	outcome, err := policy.Apply(index+1, r)
	check(m.t, err, nil)
	if outcome.Login != nil {
		m.LoginsApplied([]proto.Login{*outcome.Login})
	}
	m.published.Store(&publishedPolicy{outcome.Policy.(*Policy), index + 1})
	m.PolicyChanged()
	return outcome.Login
}

func (m *testMember) hash(password string) string {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	check(m.t, err, nil)
	return base64.StdEncoding.EncodeToString(hash)
}

func (m *testMember) addUser(name string) {
	m.commit(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: name, HashedPassword: m.hash("pw")}})
}

func (m *testMember) setPassword(password string) {
	m.commit(&pb.InternalRaftRequest{
		AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: "alice", HashedPassword: m.hash(password)}})
}

func (m *testMember) enable() { m.commit(&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}}) }
func (m *testMember) disable() {
	m.commit(&pb.InternalRaftRequest{AuthDisable: &pb.AuthDisableRequest{}})
}

func (m *testMember) login(name, password string, want error) string {
	m.t.Helper()
	token, _, err := m.Login(within(m.t), m, name, password)
	check(m.t, err, want)
	return token
}

// accepts checks that a token stands for alice at the current auth revision.
func (m *testMember) accepts(token string) {
	m.t.Helper()
	who, err := m.Identify(within(m.t), token)
	if want := (proto.Identity{User: "alice", AuthRevision: m.Policy().Revision()}); err != nil || who != want {
		m.t.Fatalf("token %q: got %v, %v; want %v", token, who, err, want)
	}
}

func (m *testMember) rejects(token string) {
	m.t.Helper()
	if who, err := m.Identify(within(m.t), token); !errors.Is(err, ErrInvalidToken) {
		m.t.Fatalf("token %.200q: got %v, %v", token, who, err)
	}
}

// within returns a context with a deadline, so that a call that is never answered fails its test.
func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}
