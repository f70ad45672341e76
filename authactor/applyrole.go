package authactor

import (
	"bytes"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// holders lists the users who hold a role.
func (p *Policy) holders(role string) []policyUser {
	var list []policyUser
	p.users.Scan(func(_ string, u policyUser) bool {
		if slices.Contains(u.record.Roles, role) {
			list = append(list, u)
		}
		return true
	})
	return list
}

func (c *policyChange) storeRole(name string, permissions []*authpb.Permission) {
	record := &authpb.Role{Name: []byte(name), KeyPermission: permissions}
	c.roles.Set(name, newPolicyRole(record))
	c.put(proto.BucketAuthRoles, name, encodeRecord(record))
	for _, u := range c.holders(name) {
		c.users.Set(string(u.record.Name), c.resolveUser(u.record, u.passwordSetAt))
	}
}

func (c *policyChange) addRole(name string) error {
	switch _, exists := c.roles.Get(name); {
	case name == "":
		return ErrRoleEmpty
	case len(name) > proto.AuthNameBytesMax:
		return ErrInvalidManagement
	case exists:
		return ErrRoleExists
	}
	c.storeRole(name, nil)
	return nil
}

func (c *policyChange) deleteRole(name string) error {
	if c.enabled && name == rootName {
		return ErrInvalidManagement
	}
	if _, ok := c.roles.Delete(name); !ok {
		return ErrRoleNotFound
	}
	c.delete(proto.BucketAuthRoles, name)
	for _, u := range c.holders(name) {
		c.dropRole(u, name)
	}
	return nil
}

func (c *policyChange) grantPermission(name string, p *authpb.Permission) error {
	role, ok := c.roles.Get(name)
	switch {
	case p == nil:
		return ErrPermissionNotGiven
	case intervalOf(p.Key, p.RangeEnd).empty():
		return ErrInvalidManagement
	case !ok:
		return ErrRoleNotFound
	}
	p = &authpb.Permission{PermType: p.PermType, Key: bytes.Clone(p.Key), RangeEnd: bytes.Clone(p.RangeEnd)}
	list := slices.Clone(role.record.KeyPermission)
	byKey := func(a, b *authpb.Permission) int { return bytes.Compare(a.Key, b.Key) }
	// etcd looks only at the first permission with this key, and replaces it if the range end matches too. So a role
	// can list the same range twice. Which permission comes first depends on Go's unstable sort, so this code must sort
	// as etcd does. A stable sort or a sorted insertion would store another order.
	if at, found := slices.BinarySearchFunc(list, p, byKey); found && bytes.Equal(list[at].RangeEnd, p.RangeEnd) {
		list[at] = p
	} else {
		list = append(list, p)
		slices.SortFunc(list, byKey)
	}
	c.storeRole(name, list)
	return nil
}

func (c *policyChange) revokePermission(r *pb.AuthRoleRevokePermissionRequest) error {
	role, ok := c.roles.Get(r.Role)
	if !ok {
		return ErrRoleNotFound
	}
	kept := slices.DeleteFunc(slices.Clone(role.record.KeyPermission), func(p *authpb.Permission) bool {
		return bytes.Equal(p.Key, r.Key) && bytes.Equal(p.RangeEnd, r.RangeEnd)
	})
	if len(kept) == len(role.record.KeyPermission) {
		return ErrPermissionNotGranted
	}
	c.storeRole(r.Role, kept)
	return nil
}
