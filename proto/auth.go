package proto

import (
	"iter"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Identity identifies the user who makes a request. The zero value is an anonymous caller.
type Identity struct {
	User string
	// AuthRevision is the auth revision at which the caller was identified.
	AuthRevision uint64
}

// LeaseKeys looks up the keys attached to leases.
type LeaseKeys interface {
	// AttachedKeys yields the keys of a lease in order, starting at the key from. It yields nothing for an unknown lease.
	// The caller must not modify the keys.
	AttachedKeys(id LeaseID, from []byte) iter.Seq[[]byte]
}

// AuthPolicy is the users, roles and permissions at one applied index, as the store needs them. It is immutable.
// authactor.Policy implements it.
type AuthPolicy interface {
	// Enabled reports whether callers must authenticate.
	Enabled() bool
	// Revision is the auth revision, at least 1.
	Revision() uint64
	// CheckEntry makes the permission checks that all members make when they apply an entry.
	CheckEntry(who Identity, r *etcdserverpb.InternalRaftRequest, leases LeaseKeys) error
	// Apply executes the entry at index, a request of the Auth service that has passed CheckEntry.
	Apply(index Index, r *etcdserverpb.InternalRaftRequest) (AuthOutcome, error)
}

// AuthOutcome is the effect of one entry of the Auth service.
type AuthOutcome struct {
	// Policy is the policy in force after the entry. If the entry changed nothing, it is the same value as before.
	Policy AuthPolicy
	// Writes are the changes to the auth buckets.
	Writes []BucketWrite
	// Response is the encoded response without its header.
	Response []byte
	// Login is set for a successful Authenticate entry.
	Login *Login
}

// Login is an applied Authenticate entry, from which every member derives the same token.
type Login struct {
	Identity
	// Index is the entry's index.
	Index Index
	// Secret is the random part of a simple token, and empty with JWT.
	Secret string
	// Policy is the policy that was in force when the entry was applied.
	Policy AuthPolicy
}

// AuthNameBytesMax is the longest name of a user or role. Names are keys of the database, and this is bbolt's limit.
const AuthNameBytesMax = 32768

// RootOnlyEntry reports whether r is one of the requests of the Auth service that always need the root role.
func RootOnlyEntry(r *etcdserverpb.InternalRaftRequest) bool {
	return r.AuthEnable != nil || r.AuthDisable != nil || r.AuthUserList != nil || r.AuthRoleList != nil ||
		r.AuthUserAdd != nil || r.AuthUserDelete != nil || r.AuthUserChangePassword != nil ||
		r.AuthUserGrantRole != nil || r.AuthUserRevokeRole != nil || r.AuthRoleAdd != nil || r.AuthRoleDelete != nil ||
		r.AuthRoleGrantPermission != nil || r.AuthRoleRevokePermission != nil
}
