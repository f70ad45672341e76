package growth

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	smallValueBytes = 100
	pageKeys        = 500
	versionedKeys   = 100
	largeValues     = 200
	queuedKeys      = 3000
	queueReads      = 200
	// fewClients send the requests that are large or slow.
	fewClients = 4
)

func write(t *runner.Trial, count int, key func(i int) string) error {
	return runner.LoadKeys(t, count, key, make([]byte, smallValueBytes), nil)
}

func cycleKeys(t *runner.Trial, n int) error {
	if err := write(t, n, func(i int) string { return nameOf(n, i) }); err != nil {
		return err
	}
	return t.WithConn(func(conn *grpc.ClientConn) error {
		kv := pb.NewKVClient(conn)
		end := []byte(nameOf(n, n))
		for first := 0; first < n; first += pageKeys {
			page, err := kv.Range(t.Ctx, &pb.RangeRequest{Key: []byte(nameOf(n, first)), RangeEnd: end, Limit: pageKeys})
			if err != nil {
				return err
			}
			if page.Count != int64(n-first) {
				return fmt.Errorf("a page counts %d keys instead of %d", page.Count, n-first)
			}
		}
		_, err := kv.DeleteRange(t.Ctx, &pb.DeleteRangeRequest{Key: []byte(nameOf(n, 0)), RangeEnd: end})
		return err
	})
}

func cycleVersions(t *runner.Trial, n int) error {
	if err := write(t, n, func(i int) string { return nameOf(n, i%versionedKeys) }); err != nil {
		return err
	}
	revision, err := runner.Revision(t)
	if err != nil {
		return err
	}
	return t.WithConn(func(conn *grpc.ClientConn) error {
		return rpc.Compact(t.Ctx, pb.NewKVClient(conn), revision)
	})
}

func fillQueue(t *runner.Trial, n int) error {
	const stride = 1009 // a prime, so that the order of the keys is not that of their revisions
	return runner.LoadRevisions(t, queuedKeys, func(i int) string { return nameOf(n, i*stride%queuedKeys) }, nil)
}

func readOldest(t *runner.Trial, n int) error {
	request := &pb.RangeRequest{Key: []byte(nameOf(n, 0)), RangeEnd: []byte(nameOf(n, queuedKeys)), Limit: int64(n),
		SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND}
	read := func(ctx context.Context, conn *grpc.ClientConn, _ int) error {
		r, err := pb.NewKVClient(conn).Range(ctx, request)
		if err == nil && len(r.Kvs) != min(n, queuedKeys) {
			return fmt.Errorf("%d keys instead of %d", len(r.Kvs), n)
		}
		return err
	}
	return rpc.Parallel(t.Ctx, t.Server, fewClients, queueReads, read)
}

func cycleValues(t *runner.Trial, kilobytes int) error {
	value := rpc.RandomValue(1000 * kilobytes)
	cycle := func(ctx context.Context, conn *grpc.ClientConn, i int) error {
		kv := pb.NewKVClient(conn)
		key := []byte(nameOf(kilobytes, i))
		if _, err := kv.Put(ctx, &pb.PutRequest{Key: key, Value: value}); err != nil {
			return err
		}
		_, err := kv.Range(ctx, &pb.RangeRequest{Key: key})
		return err
	}
	return rpc.Parallel(t.Ctx, t.Server, fewClients, largeValues, cycle)
}

func cycleLeases(t *runner.Trial, n int) error {
	id := func(i int) int64 { return int64(n + i) }
	grant := func(ctx context.Context, conn *grpc.ClientConn, i int) error {
		_, err := pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id(i), TTL: 3600})
		return err
	}
	revoke := func(ctx context.Context, conn *grpc.ClientConn, i int) error {
		_, err := pb.NewLeaseClient(conn).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: id(i)})
		return err
	}
	if err := rpc.Parallel(t.Ctx, t.Server, runner.LoadClients, n, grant); err != nil {
		return err
	}
	if err := runner.LoadKeys(t, n, func(i int) string { return nameOf(n, i) }, nil, id); err != nil {
		return err
	}
	if err := rpc.Parallel(t.Ctx, t.Server, runner.LoadClients, n, revoke); err != nil {
		return err
	}
	return runner.CountKeys(t, nameOf(n, 0), nameOf(n, n), 0)
}

func addUsers(t *runner.Trial, n int) error {
	return rpc.Parallel(t.Ctx, t.Server, fewClients, n, func(ctx context.Context, conn *grpc.ClientConn, i int) error {
		return addUser(ctx, pb.NewAuthClient(conn), nameOf(n, i))
	})
}

func addUser(ctx context.Context, auth pb.AuthClient, name string) error {
	user := &pb.AuthUserAddRequest{Name: name, Options: &authpb.UserAddOptions{NoPassword: true}}
	if _, err := auth.UserAdd(ctx, user); err != nil {
		return err
	}
	if _, err := auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}); err != nil {
		return err
	}
	grant := &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: &authpb.Permission{Key: []byte(name)}}
	if _, err := auth.RoleGrantPermission(ctx, grant); err != nil {
		return err
	}
	_, err := auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name})
	return err
}
