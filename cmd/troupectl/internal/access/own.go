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
	known, limited bool
	granted        []*authpb.Permission
}

// FindOwn reads the roles of the user that the client is logged in as. Unlike Find, it needs no root role. The user
// is empty for a simple token, or without a login. The result is then Known only while authentication is off.
func FindOwn(ctx context.Context, auth clientv3.Auth, user string) (Own, error) {
	status, err := auth.AuthStatus(ctx)
	switch {
	case err == nil && !status.Enabled:
		return Own{known: true}, nil
	case user == "":
		return Own{}, nil
	case errors.Is(err, rpctypes.ErrPermissionDenied): // authentication is on, and some releases tell only root
	case err != nil:
		return Own{}, err
	}
	found, err := auth.UserGet(ctx, user)
	if err != nil || slices.Contains(found.Roles, rootRole) {
		return Own{known: err == nil}, err
	}
	granted, err := listing.Permissions(ctx, auth, found.Roles)
	return Own{known: err == nil, limited: err == nil, granted: granted}, err
}

// Known reports whether the rights have been read, rather than assumed.
func (o Own) Known() bool { return o.known }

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
