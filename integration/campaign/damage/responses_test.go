//go:build long

package damage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"troupe/integration/clustertest"
)

const (
	attemptTimeout = 5 * time.Second
	leaseCount     = 4
	leaseTTL       = 100_000
	userName       = "alice"
	roleName       = "reader"
)

var (
	// allKeys is both ends of the range of all keys.
	allKeys    = []byte{0}
	permission = &authpb.Permission{Key: []byte("key/"), RangeEnd: []byte("key0")}
)

// call is something that a client does at one member.
type call func(context.Context, *clustertest.Member) error

func attempt(ctx context.Context, m *clustertest.Member, do call) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	return do(ctx, m)
}

// reads together cover every version of every key, the leases, the user and the role.
func (c *clients) reads() []call {
	return []call{c.listCurrent, c.listOldest, c.replayHistory, c.readLeases, c.readAuth}
}

func (c *clients) listCurrent(ctx context.Context, m *clustertest.Member) error {
	_, err := m.Recorded(c.calls, "reader").Range(ctx, &pb.RangeRequest{Key: allKeys, RangeEnd: allKeys})
	return err
}

// listOldest reads versions that have been replaced, which are never in the value cache.
func (c *clients) listOldest(ctx context.Context, m *clustertest.Member) error {
	oldest := &pb.RangeRequest{Key: allKeys, RangeEnd: allKeys, Revision: max(c.compacted.Load(), 2), Serializable: true}
	_, err := m.Recorded(c.calls, "reader").Range(ctx, oldest)
	return err
}

func (c *clients) replayHistory(ctx context.Context, m *clustertest.Member) error {
	_, err := c.watch(ctx, m, max(c.compacted.Load()+1, 2), c.calls.Revision())
	return err
}

func (c *clients) watch(ctx context.Context, m *clustertest.Member, next, last int64) (int64, error) {
	create := &pb.WatchCreateRequest{Key: allKeys, RangeEnd: allKeys, StartRevision: next, PrevKv: true}
	return watchThrough(ctx, m.Recorded(c.calls, "watcher"), create, last)
}

// watchThrough receives a watch's events up to the revision last, and returns the revision at which to go on.
func watchThrough(ctx context.Context, api pb.WatchClient, create *pb.WatchCreateRequest, last int64) (int64, error) {
	next := create.StartRevision
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := api.Watch(ctx)
	if err != nil {
		return next, err
	}
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	if err != nil {
		return next, err
	}
	for next <= last {
		r, err := stream.Recv()
		switch {
		case err != nil:
			return next, err
		case r.Canceled:
			return max(next, r.CompactRevision+1), fmt.Errorf("the watch was cancelled: %v", r)
		case len(r.Events) > 0:
			next = r.Events[len(r.Events)-1].Kv.GetModRevision() + 1
		}
	}
	return next, nil
}

// createRecords stores what readLeases and readAuth expect. It may be repeated.
func (c *clients) createRecords(ctx context.Context, m *clustertest.Member) error {
	var errs []error
	for id := range int64(leaseCount) {
		_, err := m.Recorded(c.calls, "operator").LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id + 1, TTL: leaseTTL})
		errs = append(errs, err)
	}
	_, errRole := m.API.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: roleName})
	_, errAllow := m.API.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: roleName, Perm: permission})
	_, errUser := m.API.UserAdd(ctx, &pb.AuthUserAddRequest{Name: userName, Password: "password"})
	_, errGrant := m.API.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: userName, Role: roleName})
	errs = slices.DeleteFunc(append(errs, errRole, errAllow, errUser, errGrant), func(err error) bool {
		return errors.Is(err, rpctypes.ErrGRPCLeaseExist) || errors.Is(err, rpctypes.ErrGRPCRoleAlreadyExist) ||
			errors.Is(err, rpctypes.ErrGRPCUserAlreadyExist)
	})
	return errors.Join(errs...)
}

func (c *clients) readLeases(ctx context.Context, m *clustertest.Member) error {
	list, err := m.API.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
	if err != nil {
		return err
	}
	if len(list.Leases) != leaseCount {
		return c.report(wrongResponse, m, fmt.Errorf("the leases are %v", list.Leases))
	}
	for _, lease := range list.Leases {
		r, err := m.Recorded(c.calls, "reader").LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: lease.ID})
		if err != nil {
			return err
		}
		if r.ID < 1 || r.ID > leaseCount || r.GrantedTTL != leaseTTL {
			return c.report(wrongResponse, m, fmt.Errorf("a lease is %v", r))
		}
	}
	return nil
}

func (c *clients) readAuth(ctx context.Context, m *clustertest.Member) error {
	user, errUser := m.API.UserGet(ctx, &pb.AuthUserGetRequest{Name: userName})
	role, errRole := m.API.RoleGet(ctx, &pb.AuthRoleGetRequest{Role: roleName})
	err := errors.Join(errUser, errRole)
	switch {
	case errors.Is(err, rpctypes.ErrGRPCUserNotFound), errors.Is(err, rpctypes.ErrGRPCRoleNotFound):
		return c.report(wrongResponse, m, err)
	case err != nil:
		return err
	case !slices.Equal(user.Roles, []string{roleName}):
		return c.report(wrongResponse, m, fmt.Errorf("the user has the roles %q", user.Roles))
	case len(role.Perm) != 1 || !proto.Equal(role.Perm[0], permission):
		return c.report(wrongResponse, m, fmt.Errorf("the role has the permissions %v", role.Perm))
	}
	return nil
}
