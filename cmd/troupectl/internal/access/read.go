package access

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

// readsAtOnce is how many users or roles are read concurrently. etcd passes each such read through its raft log, so
// concurrent reads can share one disk sync.
const readsAtOnce = 16

// ErrNotRoot means that the caller lacks the root role, so the members refuse to list the users and roles.
var ErrNotRoot = errors.New("your user may not see the users and roles, which takes the root role")

// Find reads all users and roles, and reports who may access keys. timeout limits each request. The reads are not one
// consistent snapshot: a user or a role that is deleted meanwhile is left out.
func Find(ctx context.Context, auth clientv3.Auth, timeout time.Duration, keys Keys) (Report, error) {
	p, err := reader{auth, timeout}.policy(ctx)
	// ErrUserNotFound occurs if the common name in the client's certificate is not the name of any user.
	if errors.Is(err, rpctypes.ErrPermissionDenied) || errors.Is(err, rpctypes.ErrUserNotFound) {
		return Report{}, ErrNotRoot
	}
	if err != nil {
		return Report{}, err
	}
	return p.report(keys), nil
}

type reader struct {
	auth    clientv3.Auth
	timeout time.Duration
}

func (r reader) policy(ctx context.Context) (policy, error) {
	status, err := within(ctx, r.timeout, r.auth.AuthStatus)
	if err != nil {
		return policy{}, err
	}
	users, err := r.users(ctx)
	if err != nil {
		return policy{}, err
	}
	roles, err := r.roles(ctx)
	return policy{enabled: status.Enabled, users: users, roles: roles}, err
}

func (r reader) users(ctx context.Context) (map[string][]string, error) {
	list, err := within(ctx, r.timeout, r.auth.UserList)
	if err != nil {
		return nil, err
	}
	get := func(ctx context.Context, name string) ([]string, error) {
		user, err := r.auth.UserGet(ctx, name)
		if err != nil {
			return nil, err
		}
		return user.Roles, nil
	}
	return getEach(ctx, r.timeout, list.Users, get, rpctypes.ErrUserNotFound)
}

func (r reader) roles(ctx context.Context) (map[string][]*authpb.Permission, error) {
	list, err := within(ctx, r.timeout, r.auth.RoleList)
	if err != nil {
		return nil, err
	}
	get := func(ctx context.Context, name string) ([]*authpb.Permission, error) {
		role, err := r.auth.RoleGet(ctx, name)
		if err != nil {
			return nil, err
		}
		return role.Perm, nil
	}
	return getEach(ctx, r.timeout, list.Roles, get, rpctypes.ErrRoleNotFound)
}

func within[T clientv3.AuthStatusResponse | clientv3.AuthUserListResponse | clientv3.AuthRoleListResponse](
	ctx context.Context, timeout time.Duration, call func(context.Context) (*T, error),
) (*T, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return call(ctx)
}

// getEach calls get for all names concurrently, and returns the results by name. It leaves out a name for which get
// returns the error deleted.
func getEach[T string | *authpb.Permission](ctx context.Context, timeout time.Duration, names []string,
	get func(context.Context, string) ([]T, error), deleted error,
) (map[string][]T, error) {
	var mu sync.Mutex
	all := map[string][]T{}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(readsAtOnce)
	for _, name := range names {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			items, err := get(ctx, name)
			if errors.Is(err, deleted) {
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			all[name] = items
			return err
		})
	}
	return all, group.Wait()
}
