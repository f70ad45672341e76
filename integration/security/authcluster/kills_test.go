//go:build compat

package authcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
)

// Every member decides for itself whether a committed write is allowed, also when it replays its log. One different
// decision shows in HashKV.
func (c cluster) testKills(t *testing.T) {
	addUser(t, c.etcd, "shared")
	load := startLoad(t, c.Members)
	defer load.stop()
	for _, round := range []struct{ leader, victim *clustertest.Member }{
		{c.etcd, c.troupe}, {c.etcd, c.etcd}, {c.troupe, c.troupe},
	} {
		c.MoveLeader(t, round.leader)
		load.progress(t)
		round.victim.Kill(t)
		load.progress(t)
		round.victim.Start(t)
		c.Converge(t)
		if round.leader != round.victim {
			expectExpiry(t, round.leader)
		}
	}
	c.MoveLeader(t, c.troupe)
	expectExpiry(t, c.troupe)
	load.stop()
	c.expectEqual(t)
	for _, m := range c.Members {
		expectEnforced(t, m, "alice", login(t, m, "alice"))
		expectNoKeys(t, m, "secret/")
	}
	t.Logf("%d role changes, %d writes, %d denials", load.changes.Load(), load.writes.Load(), load.denials.Load())
}

// expectExpiry waits until the leader has revoked a lease whose key only root may delete.
func expectExpiry(t *testing.T, leader *clustertest.Member) {
	t.Helper()
	clustertest.Retry(t, "put with a lease", func(ctx context.Context) error {
		return leasedPut("expiring/key")(ctx, leader.API)
	})
	expectNoKeys(t, leader, "expiring/")
}

func expectNoKeys(t *testing.T, m *clustertest.Member, prefix string) {
	t.Helper()
	clustertest.Retry(t, "no keys under "+prefix, func(ctx context.Context) error {
		r, err := m.API.Range(ctx, &pb.RangeRequest{Key: []byte(prefix), RangeEnd: prefixEnd(prefix)})
		if r.GetCount() > 0 {
			return fmt.Errorf("%s has %v", m, r.Kvs)
		}
		return err
	})
}

// load changes alice's access to "shared/" while she writes there, through every member.
type load struct {
	stop                     func()
	changes, writes, denials atomic.Int64
}

func startLoad(t *testing.T, members []*clustertest.Member) *load {
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	l := &load{stop: func() { cancel(); callers.Wait() }}
	for i, m := range members {
		callers.Go(func() { l.write(ctx, t, m.API, rand.New(rand.NewPCG(1, uint64(i)))) })
	}
	callers.Go(func() {
		random := rand.New(rand.NewPCG(2, 0))
		for ctx.Err() == nil {
			began := time.Now()
			attempt, cancel := context.WithTimeout(ctx, loadTimeout)
			pause := 20 * time.Millisecond
			if changeRole(attempt, members[random.IntN(len(members))].API, random) == nil {
				l.changes.Add(1)
				pause += 4 * time.Since(began) // even a slow machine must fit a login and a write between changes
			}
			cancel()
			time.Sleep(pause)
		}
	})
	return l
}

// loadTimeout abandons a call that was forwarded to a killed leader.
const loadTimeout = 2 * time.Second

func changeRole(ctx context.Context, api clustertest.API, random *rand.Rand) (err error) {
	const role, prefix = "shared", "shared/"
	switch random.IntN(11) {
	case 0:
		_, err = api.RoleDelete(ctx, &pb.AuthRoleDeleteRequest{Role: role})
	case 1:
		_, err = api.UserRevokeRole(ctx, &pb.AuthUserRevokeRoleRequest{Name: "alice", Role: role})
	case 2:
		_, err = api.RoleRevokePermission(ctx,
			&pb.AuthRoleRevokePermissionRequest{Role: role, Key: []byte(prefix), RangeEnd: prefixEnd(prefix)})
	case 3, 4:
		_, err = api.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: role})
	case 5, 6, 7:
		_, err = api.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "alice", Role: role})
	default:
		err = grant(role, prefix)(ctx, api)
	}
	return err
}

// write sends writes that are always allowed, sometimes allowed and never allowed.
func (l *load) write(ctx context.Context, t *testing.T, api clustertest.API, random *rand.Rand) {
	prefixes := []string{"alice/", "shared/", "shared/", "secret/"}
	kinds := []func(string) request{put, nestedPut, leasedPut}
	for token := ""; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		attempt, cancel := context.WithTimeout(clustertest.WithToken(ctx, token), loadTimeout)
		prefix := prefixes[random.IntN(len(prefixes))]
		err := kinds[random.IntN(len(kinds))](fmt.Sprint(prefix, random.IntN(100)))(attempt, api)
		denied := errors.Is(err, rpctypes.ErrGRPCPermissionDenied)
		switch {
		case err == nil && prefix == "secret/", denied && prefix == "alice/":
			t.Errorf("alice's write under %s returned %v", prefix, err)
		case err == nil:
			l.writes.Add(1)
		case denied:
			l.denials.Add(1)
		case clustertest.NeedsLogin(err):
			if r, err := api.Authenticate(attempt, &pb.AuthenticateRequest{Name: "alice", Password: password}); err == nil {
				token = r.Token
			}
		}
		cancel()
	}
}

// progress waits for more role changes, writes and denials.
func (l *load) progress(t *testing.T) {
	t.Helper()
	counts := func() [3]int64 { return [3]int64{l.changes.Load(), l.writes.Load(), l.denials.Load()} }
	before := counts()
	clustertest.Retry(t, "the load makes progress", func(context.Context) error {
		for i, n := range counts() {
			if n < before[i]+3 {
				return fmt.Errorf("changes, writes and denials went from %v to %v", before, counts())
			}
		}
		return nil
	})
}

func nestedPut(key string) request {
	return func(ctx context.Context, api clustertest.API) error {
		op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), PrevKv: true}}}
		op = &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: []*pb.RequestOp{op}}}}
		_, err := api.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{op}})
		return err
	}
}

func leasedPut(key string) request {
	return func(ctx context.Context, api clustertest.API) error {
		lease, err := api.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 2})
		if err == nil {
			_, err = api.Put(ctx, &pb.PutRequest{Key: []byte(key), Lease: lease.ID})
		}
		return err
	}
}
