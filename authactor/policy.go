package authactor

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"

	"troupe/proto"
	"troupe/proto/gogo"
)

// rootName names both the role that may do everything and the user who must hold it.
const rootName = "root"

// Keys of the auth bucket.
const (
	enabledRecord  = "authEnabled"  // one byte, 1 or 0
	revisionRecord = "authRevision" // 8 bytes, big endian
)

// Policy holds the users, roles and permissions as of one applied raft index. It is immutable: Apply returns a new
// Policy, which shares all unchanged records with the old one. All methods are safe for concurrent use. The permission
// checks treat a nil *Policy as authentication being off.
type Policy struct {
	enabled  bool
	revision uint64
	// disabledAt is the auth revision of the last AuthDisable since the policy was loaded, or 0.
	disabledAt uint64
	// loadedAt is the auth revision at which the policy was loaded.
	loadedAt uint64
	users    nameTable[policyUser]
	roles    nameTable[policyRole]
	// needs collects the missing permissions in the copy of the policy that NeedsOf makes. It is nil in all other
	// policies.
	needs *Needs
}

type policyUser struct {
	record *authpb.User
	root   bool
	grants *grants
	// passwordSetAt is the auth revision at which the user was added or its password was last changed. It is 0 if that
	// happened before the policy was loaded from the database.
	passwordSetAt uint64
}

type policyRole struct {
	record *authpb.Role
	index  *roleIndex
}

func newPolicyRole(record *authpb.Role) policyRole {
	return policyRole{record: record, index: &roleIndex{role: record}}
}

// resolveUser links a user's record to the roles of this policy.
func (p *Policy) resolveUser(record *authpb.User, passwordSetAt uint64) policyUser {
	u := policyUser{
		record: record, root: slices.Contains(record.Roles, rootName), grants: &grants{}, passwordSetAt: passwordSetAt,
	}
	for _, name := range record.Roles {
		if role, ok := p.roles.Get(name); ok {
			u.grants.roles = append(u.grants.roles, role.index)
		}
	}
	return u
}

// LoadPolicy builds a *Policy from the records of the three auth buckets, in any order. Without records it returns the
// policy of a new cluster.
func LoadPolicy(records []proto.BucketWrite) (proto.AuthPolicy, error) {
	p := &Policy{revision: 1, users: newNameTable[policyUser](), roles: newNameTable[policyRole]()}
	for _, bucket := range []proto.Bucket{proto.BucketAuth, proto.BucketAuthRoles, proto.BucketAuthUsers} {
		for _, r := range records {
			if r.Bucket != bucket {
				continue
			}
			if err := p.load(r); err != nil {
				return nil, fmt.Errorf("bucket %s, key %q: %w", bucket, r.Key, err)
			}
		}
	}
	p.loadedAt = p.revision
	return p, nil
}

func (p *Policy) load(r proto.BucketWrite) error {
	switch key := string(r.Key); {
	case r.Bucket == proto.BucketAuthRoles:
		record := &authpb.Role{}
		if err := gogo.UnmarshalStored(r.Value, record); err != nil {
			return err
		}
		p.roles.Set(key, newPolicyRole(record))
	case r.Bucket == proto.BucketAuthUsers:
		record := &authpb.User{}
		if err := gogo.UnmarshalStored(r.Value, record); err != nil {
			return err
		}
		p.users.Set(key, p.resolveUser(record, 0))
	case key == enabledRecord:
		p.enabled = bytes.Equal(r.Value, []byte{1})
	case key == revisionRecord:
		if len(r.Value) != 8 {
			return fmt.Errorf("%d bytes instead of 8", len(r.Value))
		}
		p.revision = max(binary.BigEndian.Uint64(r.Value), 1)
	}
	return nil
}

// Enabled reports whether callers must authenticate.
func (p *Policy) Enabled() bool { return p != nil && p.enabled }

// Revision returns the auth revision, which is at least 1.
func (p *Policy) Revision() uint64 {
	if p == nil {
		return 1
	}
	return p.revision
}

// User returns a user's record, which must not be modified, or nil if there is no such user.
func (p *Policy) User(name string) *authpb.User {
	if p == nil {
		return nil
	}
	u, _ := p.users.Get(name)
	return u.record
}

// SameCredentials reports whether a login that user made under the policy earlier is still valid under p. The login is
// invalid if, in between, the user was deleted, its password was changed or authentication was disabled.
//
// If the member installed a raft snapshot in between, it never saw the individual changes that the snapshot replaced.
// To cover that case, the user's password hashes in the two policies are compared too.
func (p *Policy) SameCredentials(earlier *Policy, user string) bool {
	if !p.Enabled() || !earlier.Enabled() {
		return false
	}
	now, exists := p.users.Get(user)
	then, existed := earlier.users.Get(user)
	return exists && existed && max(p.disabledAt, now.passwordSetAt) <= earlier.revision &&
		bytes.Equal(now.record.Password, then.record.Password)
}

// passwordMayHaveChanged reports whether who.User may have been deleted, or got another password, after
// who.AuthRevision. It returns false only if this policy rules that out.
func (p *Policy) passwordMayHaveChanged(who proto.Identity) bool {
	u, exists := p.users.Get(who.User)
	if !exists {
		return who.AuthRevision < p.revision
	}
	return who.AuthRevision < max(u.passwordSetAt, p.loadedAt)
}
