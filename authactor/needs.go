package authactor

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"go.etcd.io/etcd/api/v3/authpb"
)

// needsMax is how many missing permissions are listed for one denied request. Without a limit, a request on a lease
// with a million keys could list them all.
const needsMax = 4

// Need is a permission that a request needs, and that its user lacks.
type Need struct {
	Kind     authpb.Permission_Type
	Key, End []byte
}

// Needs lists the permissions that a user lacked for a denied request.
type Needs struct {
	// Root is set if the request needs the root role.
	Root bool
	// Ranges are the missing permissions on keys. Their byte slices point into the request. More is set if further
	// missing permissions were left out because of needsMax.
	Ranges []Need
	More   bool
	// PerLease is set if Ranges has a key's prefix in place of the key, because the key is named after its lease, as
	// the keys of locks and elections are. The client's next attempt uses another lease and so another key, so a
	// permission on the key itself would not help.
	PerLease bool

	// leasedKeys are the keys that the request puts and that are named after their lease.
	leasedKeys [][]byte
}

// NeedsOf returns the permissions that are missing for a check that has failed with ErrPermissionDenied. It runs check
// again on a copy of the policy that records each denied range, up to needsMax, instead of stopping at the first. An
// administrator can thus grant the permissions together, without retrying the request after each grant.
func (p *Policy) NeedsOf(check func(*Policy)) Needs {
	noting := *p
	noting.needs = new(Needs)
	check(&noting)
	return noting.needs.widened()
}

// notePut is called for each put of a request. It adds key to leasedKeys if the key ends with a slash and the lease ID
// in hexadecimal. It does nothing if n is nil, which is the case outside NeedsOf.
func (n *Needs) notePut(key []byte, lease int64) {
	if n != nil && lease != 0 && bytes.HasSuffix(key, []byte("/"+strconv.FormatInt(lease, 16))) {
		n.leasedKeys = append(n.leasedKeys, key)
	}
}

// widened returns a copy of n in which a missing permission on a key that is named after its lease (leasedKeys) is
// replaced by a permission on that key's prefix, up to and including the last slash. The client's next attempt would
// use another lease, and so another key.
func (n *Needs) widened() Needs {
	wide := Needs{Root: n.Root, More: n.More}
	for _, r := range n.Ranges {
		if slices.ContainsFunc(n.leasedKeys, func(key []byte) bool { return r.isOn(key, nil) }) {
			name := r.Key[:bytes.LastIndexByte(r.Key, '/')]
			r.Key, r.End = slices.Concat(name, []byte{'/'}), slices.Concat(name, []byte{'/' + 1})
			wide.PerLease = true
		}
		_ = wide.deny(r.Kind, r.Key, r.End) // cannot fail: wide never has more ranges than n
	}
	return wide
}

// deny is called for a range on which the user lacks permission. In an ordinary check n is nil, and deny returns
// ErrPermissionDenied. Under NeedsOf, deny records the range and returns nil so that the check continues, unless that
// would exceed needsMax ranges.
func (n *Needs) deny(kind authpb.Permission_Type, key, end []byte) error {
	if n == nil {
		return ErrPermissionDenied
	}
	same := slices.IndexFunc(n.Ranges, func(r Need) bool { return r.isOn(key, end) })
	switch {
	case same >= 0 && n.Ranges[same].Kind != kind:
		n.Ranges[same].Kind = authpb.Permission_READWRITE
	case same >= 0:
	case len(n.Ranges) == needsMax:
		n.More = true
		return ErrPermissionDenied
	default:
		n.Ranges = append(n.Ranges, Need{kind, key, end})
	}
	return nil
}

func (n Need) isOn(key, end []byte) bool { return bytes.Equal(n.Key, key) && bytes.Equal(n.End, end) }

// Meets reports whether user has the permission n under this policy.
func (p *Policy) Meets(user string, n Need) bool {
	u, exists := p.users.Get(user)
	has := func(kind authpb.Permission_Type) bool {
		return n.Kind != kind && n.Kind != authpb.Permission_READWRITE || u.grants.allow(kind, n.Key, n.End)
	}
	return exists && (u.root || has(authpb.Permission_READ) && has(authpb.Permission_WRITE))
}

// RoleChoice is the role that should get a user's missing permissions.
type RoleChoice struct {
	Name string
	// Exists is set if the role exists, and so need not be added. Held is set if the user already holds the role, so
	// that it need not be granted.
	Exists, Held bool
}

// RoleToGrant suggests the role to which an administrator should grant a user's missing permissions. If the user holds
// exactly one role, that role is chosen. Otherwise the role is named after the user.
//
// A role with the user's name may already have permissions or other holders, although this user does not hold it. Using
// it would give this user extra permissions, or give the new permissions to other users. In that case the name gets a
// number, as in "alice-2".
func (p *Policy) RoleToGrant(user string) RoleChoice {
	held := p.User(user).GetRoles()
	if len(held) == 1 {
		return RoleChoice{Name: held[0], Exists: true, Held: true}
	}
	for name, number := user, 2; ; name, number = fmt.Sprint(user, "-", number), number+1 {
		role, exists := p.roles.Get(name)
		choice := RoleChoice{Name: name, Exists: exists, Held: slices.Contains(held, name)}
		if choice.Held || !exists || len(role.record.KeyPermission) == 0 && !p.anybodyHolds(name) {
			return choice
		}
	}
}

func (p *Policy) anybodyHolds(role string) (held bool) {
	p.users.Scan(func(_ string, u policyUser) bool {
		held = slices.Contains(u.record.Roles, role)
		return !held
	})
	return held
}

// KindToGrant returns the permission type to grant to role so that it satisfies n. That is n.Kind, or READWRITE if the
// role has a permission of another type on the same range. A grant replaces the role's permission on the same range, so
// granting only WRITE would take away an existing READ.
func (p *Policy) KindToGrant(role string, n Need) authpb.Permission_Type {
	r, _ := p.roles.Get(role)
	if slices.ContainsFunc(r.record.GetKeyPermission(), func(held *authpb.Permission) bool {
		return n.isOn(held.Key, held.RangeEnd) && held.PermType != n.Kind
	}) {
		return authpb.Permission_READWRITE
	}
	return n.Kind
}
