package authactor

import (
	"bytes"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
)

// needsMax bounds the ranges that explain one denial. A lease may have a million keys.
const needsMax = 4

// Need is a permission that a request needs, and that its user lacks.
type Need struct {
	Kind     authpb.Permission_Type
	Key, End []byte
}

// Needs is why a request was denied.
type Needs struct {
	// Root says that it needs the root role.
	Root bool
	// Ranges share their bytes with the request. More says that some are left out.
	Ranges []Need
	More   bool
}

// NeedsOf explains a check that has failed with ErrPermissionDenied. It runs the check again on a copy of the policy
// that notes each range instead of stopping at the first, so one grant after another need not be tried.
func (p *Policy) NeedsOf(check func(*Policy)) Needs {
	noting := *p
	noting.needs = new(Needs)
	check(&noting)
	return *noting.needs
}

// deny is the result for a range without permission. n is nil in an ordinary check.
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

// Meets reports whether a user now has a permission.
func (p *Policy) Meets(user string, n Need) bool {
	u, exists := p.users.Get(user)
	has := func(kind authpb.Permission_Type) bool {
		return n.Kind != kind && n.Kind != authpb.Permission_READWRITE || u.grants.allow(kind, n.Key, n.End)
	}
	return exists && (u.root || has(authpb.Permission_READ) && has(authpb.Permission_WRITE))
}

// KindToGrant returns the kind of permission with which a role meets a need. A grant replaces the role's permission on
// the same range, so granting write where it has read would take that away.
func (p *Policy) KindToGrant(role string, n Need) authpb.Permission_Type {
	r, _ := p.roles.Get(role)
	if slices.ContainsFunc(r.record.GetKeyPermission(), func(held *authpb.Permission) bool {
		return n.isOn(held.Key, held.RangeEnd) && held.PermType != n.Kind
	}) {
		return authpb.Permission_READWRITE
	}
	return n.Kind
}
