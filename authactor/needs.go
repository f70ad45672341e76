package authactor

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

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
	// PerLease says that a range is the prefix of a key which is named after its lease, as in a lock or an election.
	// The client's next attempt has another lease, so a permission on the key itself would not help.
	PerLease bool

	// leasedKeys are the request's keys of that kind.
	leasedKeys [][]byte
}

// NeedsOf explains a check that has failed with ErrPermissionDenied. It runs the check again on a copy of the policy
// that notes each range instead of stopping at the first, so one grant after another need not be tried.
func (p *Policy) NeedsOf(check func(*Policy)) Needs {
	noting := *p
	noting.needs = new(Needs)
	check(&noting)
	return noting.needs.widened()
}

// notePut takes each put of the request. n is nil in an ordinary check.
func (n *Needs) notePut(key []byte, lease int64) {
	if n != nil && lease != 0 && bytes.HasSuffix(key, []byte("/"+strconv.FormatInt(lease, 16))) {
		n.leasedKeys = append(n.leasedKeys, key)
	}
}

// widened replaces each of the leasedKeys by its prefix, up to the last slash.
func (n *Needs) widened() Needs {
	wide := Needs{Root: n.Root, More: n.More}
	for _, r := range n.Ranges {
		if slices.ContainsFunc(n.leasedKeys, func(key []byte) bool { return r.isOn(key, nil) }) {
			name := r.Key[:bytes.LastIndexByte(r.Key, '/')]
			r.Key, r.End = slices.Concat(name, []byte{'/'}), slices.Concat(name, []byte{'/' + 1})
			wide.PerLease = true
		}
		_ = wide.deny(r.Kind, r.Key, r.End) // it only joins ranges, so there is space
	}
	return wide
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

// RoleChoice is the role that should get a user's missing permissions.
type RoleChoice struct {
	Name string
	// Exists and Held say which steps the role needs no longer: being added, and being granted to the user.
	Exists, Held bool
}

// RoleToGrant chooses the user's only role, or else one that is named after the user. If a role of that name is in use
// but not the user's, it would bring other permissions or reach other users, so the name gets a number.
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
