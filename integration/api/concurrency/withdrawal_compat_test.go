//go:build compat

package concurrency

import (
	"context"
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/lockqueue"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/proto"
)

// stepper sends the transactions of Lock calls one by one, so that a test can order their races.
type stepper struct {
	t   *testing.T
	ctx context.Context
	kv  pb.KVClient
}

// pausedCall is a call and the step that it has not taken yet.
type pausedCall struct {
	core *lockqueue.Call
	next lockqueue.Step
}

// lock takes the steps of a call until it has to wait or has its answer.
func (s stepper) lock(name string, lease int64) *pausedCall {
	s.t.Helper()
	c := &pausedCall{core: lockqueue.Lock(&proto.LockRequest{Name: []byte(name), Lease: lease})}
	c.next = c.core.Next(lockqueue.Result{})
	s.run(c)
	return c
}

// leave lets a waiting call withdraw.
func (s stepper) leave(c *pausedCall) {
	s.t.Helper()
	c.next = c.core.Next(lockqueue.Result{Left: context.Canceled})
	s.run(c)
}

func (s stepper) run(c *pausedCall) {
	s.t.Helper()
	for c.next.Txn != nil {
		response, err := s.kv.Txn(s.ctx, c.next.Txn)
		if err != nil {
			s.t.Fatalf("%s: %v", c.next.Action, err)
		}
		c.next = c.core.Next(lockqueue.Result{Txn: response})
	}
}

func (s stepper) unlock(key string) {
	s.t.Helper()
	if _, err := s.kv.DeleteRange(s.ctx, &pb.DeleteRangeRequest{Key: []byte(key)}); err != nil {
		s.t.Fatalf("unlock: %v", err)
	}
}

// Each branch of a withdrawal runs under NOSPACE, for a user with no more permissions than a lock needs.
func TestWithdrawal_HasOneEffectOnTroupeAndEtcd(t *testing.T) {
	t.Parallel()
	for _, kind := range []harness.Kind{harness.Etcd35, harness.Etcd36, harness.Etcd} {
		t.Run(kind.String(), func(t *testing.T) {
			t.Parallel()
			c := clustertest.Start(t, clustertest.Options{Kinds: []harness.Kind{kind, harness.Troupe}})
			ctx, ours := harness.Context(t, 2*limit), c.Members[1]
			c.EnableAuth(t)
			s := stepper{t, logInAsLocker(ctx, t, ours), ours.API.KVClient}
			for _, name := range []string{"l/waits", "l/first", "l/rewritten", "l/found"} {
				s.lock(name, 1)
			}
			leaving := []*pausedCall{s.lock("l/waits", 2), s.lock("l/first", 2), s.lock("l/rewritten", 2)}
			s.lock("l/found", 2)
			leaving = append(leaving, s.lock("l/found", 2), s.lock("l/waits", 2))
			for _, key := range []string{"l/first/1", "l/rewritten/1", "l/found/1"} {
				s.unlock(key)
			}
			s.lock("l/rewritten", 2)
			alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: ours.ID, Alarm: pb.AlarmType_NOSPACE}
			if _, err := ours.API.Alarm(ctx, alarm); err != nil {
				t.Fatalf("alarm: %v", err)
			}
			for _, call := range leaving {
				s.leave(call)
			}
			for _, m := range c.Members {
				wantKeys(ctx, t, m, "l/found/2 l/rewritten/2 l/waits/1 ")
			}
			c.Converge(t)
		})
	}
}

// logInAsLocker grants the leases 1 and 2, and returns the context of a user who may use the keys under "l/".
func logInAsLocker(ctx context.Context, t *testing.T, m *clustertest.Member) context.Context {
	t.Helper()
	permission := &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: []byte("l/"), RangeEnd: []byte("l0")}
	_, errFirst := m.API.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 1, TTL: 600})
	_, errSecond := m.API.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 2, TTL: 600})
	_, errRole := m.API.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "locker"})
	_, errPermit := m.API.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: "locker", Perm: permission})
	_, errUser := m.API.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "locker", Password: "secret"})
	_, errGrant := m.API.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "locker", Role: "locker"})
	login, errLogin := m.API.Authenticate(clustertest.WithToken(ctx, ""),
		&pb.AuthenticateRequest{Name: "locker", Password: "secret"})
	if err := errors.Join(errFirst, errSecond, errRole, errPermit, errUser, errGrant, errLogin); err != nil {
		t.Fatal(err)
	}
	return clustertest.WithToken(ctx, login.Token)
}

func wantKeys(ctx context.Context, t *testing.T, m *clustertest.Member, want string) {
	t.Helper()
	r, err := m.API.Range(ctx, &pb.RangeRequest{Key: []byte("l/"), RangeEnd: []byte("l0")})
	got := ""
	for _, kv := range r.GetKvs() {
		got += string(kv.Key) + " "
	}
	if err != nil || got != want {
		t.Errorf("%s has %q, %v; want %q", m.Name, got, err, want)
	}
}
