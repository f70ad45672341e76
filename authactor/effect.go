package authactor

import (
	"bytes"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// etcd acknowledges some changes that do not do what they say, and an administrator then believes that access has
// ended. All members must apply an entry alike, so Apply repeats that, and CheckEffect runs before the proposal.

// MayLackEffect reports whether CheckEffect has anything to check.
func MayLackEffect(r *pb.InternalRaftRequest) bool {
	return r.AuthUserChangePassword != nil || r.AuthRoleGrantPermission != nil || r.AuthRoleRevokePermission != nil
}

// CheckEffect refuses a change that would succeed without its effect. One that would fail passes, and gets Apply's
// error. So does one that asks for what is already so.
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
	case grant != nil && after.grantsMore(grant.Name, grant.Perm): // see grantPermission
		return ErrWiderPermissionStays
	}
	return nil
}

// grantsMore reports whether a role lists the very range of wanted with a right that wanted lacks.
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
		return grant.Perm.GetPermType() != authpb.Permission_READWRITE // it may replace a wider one
	}
	return r.AuthUserDelete != nil || r.AuthUserChangePassword != nil || r.AuthUserRevokeRole != nil ||
		r.AuthRoleDelete != nil || r.AuthRoleRevokePermission != nil
}
