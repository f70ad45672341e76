package authactor

import (
	"encoding/binary"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// Apply executes a raft entry of the Auth service that has passed CheckEntry. It does not modify p: the outcome
// contains the resulting policy.
func (p *Policy) Apply(index proto.Index, r *pb.InternalRaftRequest) (proto.AuthOutcome, error) {
	switch {
	case r.Authenticate != nil:
		return p.login(index, r.Authenticate)
	case r.AuthStatus != nil:
		return p.respond(&pb.AuthStatusResponse{Enabled: p.enabled, AuthRevision: p.revision})
	case r.AuthUserList != nil:
		return p.respond(&pb.AuthUserListResponse{Users: listable(p.users.Keys())})
	case r.AuthRoleList != nil:
		return p.respond(&pb.AuthRoleListResponse{Roles: listable(p.roles.Keys())})
	case r.AuthUserGet != nil:
		return p.getUser(r.AuthUserGet.Name)
	case r.AuthRoleGet != nil:
		return p.getRole(r.AuthRoleGet.Role)
	}
	next := *p
	next.users, next.roles = p.users.clone(), p.roles.clone()
	if r.AuthEnable == nil {
		next.revision++
	}
	c := policyChange{Policy: &next}
	if err := c.execute(r); err != nil {
		return proto.AuthOutcome{}, err
	}
	if len(c.writes) == 0 {
		return proto.AuthOutcome{Policy: p}, nil
	}
	c.put(proto.BucketAuth, revisionRecord, binary.BigEndian.AppendUint64(nil, next.revision))
	return proto.AuthOutcome{Policy: &next, Writes: c.writes}, nil
}

func (p *Policy) respond(response gproto.Message) (proto.AuthOutcome, error) {
	body, err := gproto.Marshal(response)
	return proto.AuthOutcome{Policy: p, Response: body}, err
}

// login applies an Authenticate entry. It checks no password, because the member that proposed the entry has done so.
func (p *Policy) login(index proto.Index, r *pb.InternalAuthenticateRequest) (proto.AuthOutcome, error) {
	if !p.enabled {
		return proto.AuthOutcome{}, ErrNotEnabled
	}
	if user := p.User(r.Name); user == nil || user.Options.GetNoPassword() {
		return proto.AuthOutcome{}, ErrAuthFailed
	}
	return proto.AuthOutcome{Policy: p, Login: &proto.Login{
		User: r.Name, AuthRevision: p.revision, Index: index, Secret: r.SimpleToken, Policy: p,
	}}, nil
}

func (p *Policy) getUser(name string) (proto.AuthOutcome, error) {
	user := p.User(name)
	if user == nil {
		return proto.AuthOutcome{}, ErrUserNotFound
	}
	return p.respond(&pb.AuthUserGetResponse{Roles: listable(user.Roles)})
}

func (p *Policy) getRole(name string) (proto.AuthOutcome, error) {
	role, ok := p.roles.Get(name)
	if !ok {
		return proto.AuthOutcome{}, ErrRoleNotFound
	}
	permissions := role.record.KeyPermission
	if name == rootName {
		permissions = []*authpb.Permission{{PermType: authpb.Permission_READWRITE, RangeEnd: []byte{0}}}
	}
	return p.respond(&pb.AuthRoleGetResponse{Perm: permissions})
}

// policyChange is the next Policy while Apply is building it, together with the database writes that store it. Its
// tables of users and roles are private copies. The records in those tables are still shared with the previous policy,
// so a record must be cloned before it is changed. Apply discards a policyChange that has no writes.
type policyChange struct {
	*Policy
	writes []proto.BucketWrite
}

func (c *policyChange) execute(r *pb.InternalRaftRequest) error {
	switch {
	case r.AuthEnable != nil:
		return c.enable()
	case r.AuthDisable != nil:
		c.disable()
		return nil
	case r.AuthUserAdd != nil:
		return c.addUser(r.AuthUserAdd)
	case r.AuthUserDelete != nil:
		return c.deleteUser(r.AuthUserDelete.Name)
	case r.AuthUserChangePassword != nil:
		return c.changePassword(r.AuthUserChangePassword)
	case r.AuthUserGrantRole != nil:
		return c.grantRole(r.AuthUserGrantRole.User, r.AuthUserGrantRole.Role)
	case r.AuthUserRevokeRole != nil:
		return c.revokeRole(r.AuthUserRevokeRole.Name, r.AuthUserRevokeRole.Role)
	case r.AuthRoleAdd != nil:
		return c.addRole(r.AuthRoleAdd.Name)
	case r.AuthRoleGrantPermission != nil:
		return c.grantPermission(r.AuthRoleGrantPermission.Name, r.AuthRoleGrantPermission.Perm)
	case r.AuthRoleRevokePermission != nil:
		return c.revokePermission(r.AuthRoleRevokePermission)
	case r.AuthRoleDelete != nil:
		return c.deleteRole(r.AuthRoleDelete.Role)
	}
	return ErrInvalidManagement
}

func (c *policyChange) enable() error {
	switch u, ok := c.users.Get(rootName); {
	case c.enabled:
		return nil
	case !ok:
		return ErrRootUserMissing
	case !u.root:
		return ErrRootRoleMissing
	}
	c.enabled = true
	c.put(proto.BucketAuth, enabledRecord, []byte{1})
	return nil
}

func (c *policyChange) disable() {
	if c.enabled {
		c.enabled, c.disabledAt = false, c.revision
		c.put(proto.BucketAuth, enabledRecord, []byte{0})
	}
}

func (c *policyChange) put(bucket proto.Bucket, key string, value []byte) {
	c.writes = append(c.writes, proto.BucketWrite{Bucket: bucket, Key: []byte(key), Value: value})
}

func (c *policyChange) delete(bucket proto.Bucket, key string) {
	c.writes = append(c.writes, proto.BucketWrite{Bucket: bucket, Key: []byte(key), Delete: true})
}
