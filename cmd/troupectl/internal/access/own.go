package access

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/listing"
)

// Own is what the caller may do. It only decides what to offer, since the members enforce the permissions. The zero
// value offers everything.
type Own struct {
	limited bool
	granted []*authpb.Permission
}

// FindOwn reads the roles of the user that the client is logged in as. Unlike Find, it needs no root role.
func FindOwn(ctx context.Context, auth clientv3.Auth, user string) (Own, error) {
	status, err := auth.AuthStatus(ctx)
	switch {
	case errors.Is(err, rpctypes.ErrPermissionDenied): // authentication is on, and some releases tell only root
	case err != nil || !status.Enabled:
		return Own{}, err
	}
	found, err := auth.UserGet(ctx, user)
	if err != nil || slices.Contains(found.Roles, rootRole) {
		return Own{}, err
	}
	granted, err := listing.Permissions(ctx, auth, found.Roles)
	return Own{limited: err == nil, granted: granted}, err
}

// Admin reports whether the caller may do what takes the root role.
func (o Own) Admin() bool { return !o.limited }

// On returns the caller's rights on some keys.
func (o Own) On(keys Keys) Rights {
	if !o.limited {
		return Rights{Read: All, Write: All}
	}
	return keys.rights(keys.reachedBy(o.granted))
}

// Overlaps reports whether the two have a key in common.
func (k Keys) Overlaps(other Keys) bool { return k.coveredBy([]Keys{other}) != None }
