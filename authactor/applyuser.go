package authactor

import (
	"cmp"
	"encoding/base64"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/crypto/bcrypt"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
)

func (c *policyChange) storeUser(record *authpb.User, passwordSetAt uint64) {
	name := string(record.Name)
	c.users.Set(name, c.resolveUser(record, passwordSetAt))
	c.put(proto.BucketAuthUsers, name, encodeUser(record))
}

func (c *policyChange) addUser(r *pb.AuthUserAddRequest) error {
	switch {
	case r.Name == "":
		return ErrUserEmpty
	case len(r.Name) > proto.AuthNameBytesMax:
		return ErrInvalidManagement
	case c.User(r.Name) != nil:
		return ErrUserExists
	}
	// etcd stores the options even if they are empty.
	record := &authpb.User{Name: []byte(r.Name), Options: cmp.Or(r.Options, &authpb.UserAddOptions{})}
	return c.setPassword(record, r.Password, r.HashedPassword)
}

func (c *policyChange) changePassword(r *pb.AuthUserChangePasswordRequest) error {
	record := c.User(r.Name)
	if record == nil {
		return ErrUserNotFound
	}
	return c.setPassword(record, r.Password, r.HashedPassword)
}

// setPassword stores a copy of the record with a new password hash.
func (c *policyChange) setPassword(record *authpb.User, plain, hashed string) error {
	record = gproto.CloneOf(record)
	var err error
	switch {
	case record.Options.GetNoPassword():
		record.Password = nil
	case hashed != "" || plain == "":
		record.Password, err = base64.StdEncoding.DecodeString(hashed)
	default:
		// Only etcd before 3.5 puts plaintext passwords into raft entries. As in etcd, each member then picks its own
		// salt.
		record.Password, err = bcrypt.GenerateFromPassword([]byte(plain), bcrypt.DefaultCost)
	}
	if err != nil {
		return ErrNoPassword
	}
	c.storeUser(record, c.revision)
	return nil
}

func (c *policyChange) deleteUser(name string) error {
	if c.enabled && name == rootName {
		return ErrInvalidManagement
	}
	if _, ok := c.users.Delete(name); !ok {
		return ErrUserNotFound
	}
	c.delete(proto.BucketAuthUsers, name)
	return nil
}

func (c *policyChange) grantRole(name, role string) error {
	u, ok := c.users.Get(name)
	if !ok {
		return ErrUserNotFound
	}
	if _, ok := c.roles.Get(role); !ok && role != rootName { // root can be granted without being added
		return ErrRoleNotFound
	}
	if at, held := slices.BinarySearch(u.record.Roles, role); !held {
		record := gproto.CloneOf(u.record)
		record.Roles = slices.Insert(record.Roles, at, role)
		c.storeUser(record, u.passwordSetAt)
	}
	return nil
}

func (c *policyChange) revokeRole(name, role string) error {
	u, ok := c.users.Get(name)
	switch {
	case c.enabled && name == rootName && role == rootName:
		return ErrInvalidManagement
	case !ok:
		return ErrUserNotFound
	case !slices.Contains(u.record.Roles, role):
		return ErrRoleNotGranted
	}
	c.dropRole(u, role)
	return nil
}

func (c *policyChange) dropRole(u policyUser, role string) {
	record := gproto.CloneOf(u.record)
	record.Roles = slices.DeleteFunc(record.Roles, func(held string) bool { return held == role })
	c.storeUser(record, u.passwordSetAt)
}
