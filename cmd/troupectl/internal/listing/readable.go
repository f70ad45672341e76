package listing

import (
	"cmp"
	"context"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Range is a range of keys as in a request: End is empty for a single key, and may be Unbounded.
type Range struct{ Key, End string }

// Readable returns the ranges that a user's roles may read. The ranges are sorted, and may overlap. A user needs no
// root role to ask about their own name.
func Readable(ctx context.Context, auth clientv3.Auth, user string) (ranges []Range, _ error) {
	found, err := auth.UserGet(ctx, user)
	if err != nil {
		return nil, err
	}
	granted, err := Permissions(ctx, auth, found.Roles)
	if err != nil {
		return nil, err
	}
	for _, permission := range granted {
		if permission.PermType != authpb.Permission_WRITE {
			ranges = append(ranges, Range{string(permission.Key), string(permission.RangeEnd)})
		}
	}
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.End, b.End)) })
	return slices.Compact(ranges), nil
}

// Permissions returns the permissions of all the given roles. A user needs no root role to ask about their own roles.
func Permissions(ctx context.Context, auth clientv3.Auth, roles []string) (granted []*authpb.Permission, _ error) {
	for _, name := range roles {
		role, err := auth.RoleGet(ctx, name)
		if err != nil {
			return nil, err
		}
		granted = append(granted, role.Perm...)
	}
	return granted, nil
}
