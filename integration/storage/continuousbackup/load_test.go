//go:build compat

package continuousbackup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
)

const (
	loadKeys        = 100
	writers         = 3
	writesPerWriter = 6
)

// load changes a cluster in rounds. A round has three steps: concurrent writes, then one by one the changes that leave
// the revision alone, then an observation. The next round begins by raising the revision, so every observation is the
// last moment of its revision, which is what --to-revision restores.
type load struct {
	t       *testing.T
	cluster *clustertest.Cluster
	random  *rand.Rand
	// states has the observation of each round.
	states []state

	lasting   []int64 // the leases that only a revocation ends
	accounts  []string
	compacted int64
}

func newLoad(t *testing.T, c *clustertest.Cluster, seed uint64) *load {
	return &load{t: t, cluster: c, random: rand.New(rand.NewPCG(seed, 0))}
}

func (l *load) member() *clustertest.Member {
	live := slices.DeleteFunc(l.cluster.Live(l.t), func(m *clustertest.Member) bool { return m.Status(l.t).IsLearner })
	return live[l.random.IntN(len(live))]
}

// call repeats a change until it succeeds, or fails with an error that shows that an earlier attempt did.
func (l *load) call(what string, done error, change func(context.Context, clustertest.API) error) {
	l.t.Helper()
	api := l.member().API
	clustertest.Retry(l.t, what, func(ctx context.Context) error {
		if err := change(ctx, api); !errors.Is(err, done) {
			return err
		}
		return nil
	})
}

// round plays one round. fault runs during its writes, and change after its other changes. Both may be nil.
func (l *load) round(fault, change func()) {
	l.write(fault)
	revision := put(l.t, l.member(), "round")
	for _, step := range []func(){l.grantExpiring, l.changeLasting, l.changeAccounts, func() { l.compact(revision) }} {
		if l.random.IntN(3) == 0 {
			step()
		}
	}
	if change != nil {
		change()
	}
	l.states = append(l.states, observe(l.t, l.member()))
}

// write sends transactions concurrently. Their outcome does not matter: one that commits late raises the revision, or
// changes nothing.
func (l *load) write(fault func()) {
	var group sync.WaitGroup
	defer group.Wait()
	for range writers {
		api, txns := l.member().API, make([]*pb.TxnRequest, writesPerWriter)
		for i := range txns {
			txns[i] = l.txn()
		}
		group.Go(func() {
			// A dead leader leaves a call unanswered.
			ctx, cancel := context.WithTimeout(l.t.Context(), time.Second)
			defer cancel()
			for _, txn := range txns {
				_ = send(ctx, api, txn)
			}
		})
	}
	if fault != nil {
		fault()
	}
}

// send sends a single unconditional operation without its transaction, because that is another kind of entry.
func send(ctx context.Context, api clustertest.API, txn *pb.TxnRequest) (err error) {
	switch first := txn.Success[0]; {
	case len(txn.Compare) > 0 || len(txn.Success) > 1:
		_, err = api.Txn(ctx, txn)
	case first.GetRequestPut() != nil:
		_, err = api.Put(ctx, first.GetRequestPut())
	default:
		_, err = api.DeleteRange(ctx, first.GetRequestDeleteRange())
	}
	return err
}

func (l *load) txn() *pb.TxnRequest {
	n := l.random.IntN(loadKeys)
	key := func(offset int) []byte { return fmt.Appendf(nil, "key/%03d", n+offset) }
	put := func(offset int, lease int64) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{
			Key: key(offset), Value: fmt.Append(nil, l.random.Uint64()), Lease: lease,
		}}}
	}
	remove := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{
		Key: key(3), RangeEnd: key(4 + l.random.IntN(6)),
	}}}
	absent := []*pb.Compare{{Key: key(0), Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{}}}
	ops := func(ops ...*pb.RequestOp) []*pb.RequestOp { return ops }
	switch kind := l.random.IntN(8); {
	case kind == 0:
		return &pb.TxnRequest{Success: ops(remove)}
	case kind == 1:
		return &pb.TxnRequest{Compare: absent, Success: ops(put(0, 0), put(1, 0))}
	case kind == 2:
		return &pb.TxnRequest{Compare: absent, Success: ops(put(0, 0)), Failure: ops(put(1, 0), put(2, 0), remove)}
	case kind == 3: // refused as a whole, because there is no such lease
		return &pb.TxnRequest{Success: ops(put(0, 0), put(1, firstExpiring-1))}
	case kind <= 5 && len(l.lasting) > 0:
		return &pb.TxnRequest{Success: ops(put(0, l.lasting[l.random.IntN(len(l.lasting))]), put(1, 0))}
	}
	return &pb.TxnRequest{Success: ops(put(0, 0))}
}

func (l *load) grant(id, seconds int64) {
	l.call("grant a lease", rpctypes.ErrGRPCLeaseExist, func(ctx context.Context, api clustertest.API) error {
		_, err := api.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: seconds})
		return err
	})
}

func (l *load) grantExpiring() {
	id := firstExpiring + int64(len(l.states))
	l.grant(id, 1)
	l.call("attach a key", rpctypes.ErrGRPCLeaseNotFound, func(ctx context.Context, api clustertest.API) error {
		_, err := api.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "expiring/", id), Lease: id})
		return err
	})
}

// awaitExpiry makes sure that a lease expires, and waits until no other is about to.
func (l *load) awaitExpiry() {
	l.grantExpiring()
	l.call("leases expire", nil, func(ctx context.Context, api clustertest.API) error {
		r, err := api.Range(ctx, &pb.RangeRequest{Key: []byte("expiring/"), RangeEnd: []byte("expiring0")})
		if r.GetCount() > 0 {
			return fmt.Errorf("%d are left", r.Count)
		}
		return err
	})
}

func (l *load) changeLasting() {
	if len(l.lasting) < 2 || l.random.IntN(2) == 0 {
		id := int64(len(l.states) + 1)
		l.lasting = append(l.lasting, id)
		l.grant(id, 3600+id)
		return
	}
	l.call("revoke a lease", rpctypes.ErrGRPCLeaseNotFound, func(ctx context.Context, api clustertest.API) error {
		_, err := api.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: l.lasting[0]})
		return err
	})
	l.lasting = l.lasting[1:]
}

// changeAccounts adds a user with a role of the same name, or deletes one of the two.
func (l *load) changeAccounts() {
	if len(l.accounts) < 2 || l.random.IntN(2) == 0 {
		l.addAccount(fmt.Sprint("account-", len(l.states)))
		return
	}
	name := l.accounts[0]
	l.accounts = l.accounts[1:]
	if l.random.IntN(2) == 0 {
		l.call("delete a user", rpctypes.ErrGRPCUserNotFound, func(ctx context.Context, api clustertest.API) error {
			_, err := api.UserDelete(ctx, &pb.AuthUserDeleteRequest{Name: name})
			return err
		})
		return
	}
	l.call("delete a role", rpctypes.ErrGRPCRoleNotFound, func(ctx context.Context, api clustertest.API) error {
		_, err := api.RoleDelete(ctx, &pb.AuthRoleDeleteRequest{Role: name})
		return err
	})
}

func (l *load) addAccount(name string) {
	l.accounts = append(l.accounts, name)
	l.call("add a user", rpctypes.ErrGRPCUserAlreadyExist, func(ctx context.Context, api clustertest.API) error {
		_, err := api.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: name})
		return err
	})
	l.call("add a role", rpctypes.ErrGRPCRoleAlreadyExist, func(ctx context.Context, api clustertest.API) error {
		_, err := api.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name})
		return err
	})
	permission := &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: []byte(name)}
	l.call("grant a role", nil, func(ctx context.Context, api clustertest.API) error {
		_, errRole := api.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: permission})
		_, errUser := api.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name})
		return errors.Join(errRole, errUser)
	})
}

// writeAsUser sends a put that is permitted and one that is not. The second is in the log, and a replay must refuse it.
func (l *load) writeAsUser() {
	const name = "writer"
	l.addAccount(name)
	l.call("write as a user", rpctypes.ErrGRPCPermissionDenied, func(ctx context.Context, api clustertest.API) error {
		login, err := api.Authenticate(clustertest.WithToken(ctx, ""), &pb.AuthenticateRequest{Name: name, Password: name})
		if err != nil {
			return err
		}
		ctx = clustertest.WithToken(ctx, login.Token)
		if _, err := api.Put(ctx, &pb.PutRequest{Key: []byte(name)}); err != nil {
			return fmt.Errorf("the permitted put: %s", err.Error())
		}
		if _, err = api.Put(ctx, &pb.PutRequest{Key: []byte("forbidden")}); err == nil {
			l.t.Fatal("a put without permission succeeded")
		}
		return err
	})
}

func (l *load) disableAuth() {
	l.call("disable authentication", nil, func(ctx context.Context, api clustertest.API) error {
		_, err := api.AuthDisable(ctx, &pb.AuthDisableRequest{})
		return err
	})
}

// compact stays below the revision: asked for the compacted revision, HashKV answers differently after a restart.
func (l *load) compact(revision int64) {
	l.compacted = max(l.compacted, revision-1-l.random.Int64N(30), 1)
	l.call("compact", rpctypes.ErrGRPCCompacted, func(ctx context.Context, api clustertest.API) error {
		_, err := api.Compact(ctx, &pb.CompactionRequest{Revision: l.compacted})
		return err
	})
}
