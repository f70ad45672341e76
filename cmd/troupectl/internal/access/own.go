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

// Own describes what the logged-in user may do. It is used only to decide which actions to offer, because the members
// enforce the permissions. The zero value permits everything.
type Own struct {
	known, limited bool
	granted        []*authpb.Permission
}

// FindOwn reads the permissions of user, the name under which the client is logged in. Unlike Find, it does not need
// the root role. user is empty if the client is not logged in, or has only a simple token. With an empty user, the
// result is Known only if authentication is off.
func FindOwn(ctx context.Context, auth clientv3.Auth, user string) (Own, error) {
	status, err := auth.AuthStatus(ctx)
	switch {
	case err == nil && !status.Enabled:
		return Own{known: true}, nil
	case user == "":
		return Own{}, nil
	case errors.Is(err, rpctypes.ErrPermissionDenied): // authentication is on; some releases show the status only to root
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

// Admin reports whether the caller may do the things that require the root role.
func (o Own) Admin() bool { return !o.limited }

// On returns the caller's rights on some keys.
func (o Own) On(keys Keys) Rights {
	if !o.limited {
		return Rights{Read: All, Write: All}
	}
	return keys.rights(keys.reachedBy(o.granted))
}

// Overlaps reports whether k and other have a key in common.
func (k Keys) Overlaps(other Keys) bool { return k.coveredBy([]Keys{other}) != None }
