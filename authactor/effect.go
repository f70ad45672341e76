package authactor

import (
	"bytes"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// etcd reports success for some auth changes that do not have the requested effect. An administrator then wrongly
// believes that somebody's access has ended. Apply must behave like etcd, because all members have to apply an entry in
// the same way. So CheckEffect rejects such a request before it is proposed.

// MayLackEffect reports whether r is of a kind that can succeed without having its effect, and so needs CheckEffect.
func MayLackEffect(r *pb.InternalRaftRequest) bool {
	return r.AuthUserChangePassword != nil || r.AuthRoleGrantPermission != nil || r.AuthRoleRevokePermission != nil
}

// CheckEffect returns an error for an auth change that Apply would accept although it would not have the requested
// effect. It returns nil for a change that Apply would reject, so that the client gets Apply's error. It also returns
// nil for a change that asks for the state that already exists.
func (p *Policy) CheckEffect(r *pb.InternalRaftRequest) error {
	outcome, err := p.Apply(0, r)
	after, applies := outcome.Policy.(*Policy)
	password, grant := r.AuthUserChangePassword, r.AuthRoleGrantPermission
	switch {
	case err != nil || !applies:
	case password.GetHashedPassword() != "" && p.User(password.Name).GetOptions().GetNoPassword():
		return ErrPasswordIgnored
	case r.AuthRoleRevokePermission.GetRole() == rootName,
		grant.GetName() == rootName && p.grantsMore(rootName, grant.Perm):
		return ErrRootKeepsAll
	case grant != nil && after.grantsMore(grant.Name, grant.Perm): // a range can be listed twice; see grantPermission
		return ErrWiderPermissionStays
	}
	return nil
}

// grantsMore reports whether the named role has a permission on exactly the range of wanted, with a right (read or
// write) that wanted does not include.
func (p *Policy) grantsMore(name string, wanted *authpb.Permission) bool {
	role, _ := p.roles.Get(name)
	return wanted.PermType != authpb.Permission_READWRITE &&
		slices.ContainsFunc(role.record.GetKeyPermission(), func(held *authpb.Permission) bool {
			return held.PermType != wanted.PermType && bytes.Equal(held.Key, wanted.Key) &&
				bytes.Equal(held.RangeEnd, wanted.RangeEnd)
		})
}

// MayWithdrawAccess reports whether an entry can take access from somebody while authentication is on.
func MayWithdrawAccess(r *pb.InternalRaftRequest) bool {
	if grant := r.AuthRoleGrantPermission; grant != nil {
		// A grant of only read or only write may replace a permission on the same range that includes the other right.
		return grant.Perm.GetPermType() != authpb.Permission_READWRITE
	}
	return r.AuthUserDelete != nil || r.AuthUserChangePassword != nil || r.AuthUserRevokeRole != nil ||
		r.AuthRoleDelete != nil || r.AuthRoleRevokePermission != nil
}
