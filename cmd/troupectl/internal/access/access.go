// Package access works out who may read or write a key or a range, for `troupectl who-can` and the console.
//
// etcd's API has no call for that. So the package reads all users and roles, and applies the same rules as the members
// do. The permissions of a user's roles add up, and the role root may do everything, whatever its permissions are.
package access

import (
	"cmp"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/listing"
)

const rootRole = "root"

// Report lists who has access to one key or range. It is also the JSON output of `troupectl who-can`.
type Report struct {
	Keys
	// AuthEnabled is false if authentication is off, so that everybody may do everything. Users and Roles then describe
	// the access that would apply if it were on.
	AuthEnabled bool `json:"auth_enabled"`
	// Users and Roles are the users and roles that have any access to the keys, sorted by name.
	Users []User `json:"users"`
	Roles []Role `json:"roles"`
}

// Keys is a key or a range, as in a request.
type Keys struct {
	Key      []byte `json:"key"`
	RangeEnd []byte `json:"range_end,omitempty"`
}

// Rights describes how much of a key range a user or role may read, and how much it may write.
type Rights struct {
	Read  Extent `json:"read"`
	Write Extent `json:"write"`
}

// User is a user with access to the keys. Its Rights are the sum of the rights of its roles.
type User struct {
	Name string `json:"name"`
	Rights
	// Roles are those of the user's roles that give it some access to the keys.
	Roles []string `json:"roles"`
}

// Role is a role with access to the keys. Users, which may be empty, are the users that have the role.
type Role struct {
	Name string `json:"name"`
	Rights
	Users []string `json:"users"`
	// Permissions are those of the role's permissions that cover some of the keys.
	Permissions []Permission `json:"permissions"`
}

// Permission is one grant of a role.
type Permission struct {
	// Type is "read", "write" or "readwrite", as for role grant-permission.
	Type string `json:"type"`
	Keys
	Covers Extent `json:"covers"`
}

// policy has each user's roles, and each role's permissions.
type policy struct {
	enabled bool
	users   map[string][]string
	roles   map[string][]*authpb.Permission
}

var everything = &authpb.Permission{
	PermType: authpb.Permission_READWRITE, Key: []byte(listing.Unbounded), RangeEnd: []byte(listing.Unbounded),
}

func (p policy) report(wanted Keys) Report {
	r := Report{Keys: wanted, AuthEnabled: p.enabled, Users: []User{}, Roles: []Role{}}
	reaching := map[string][]Permission{}
	for name, granted := range p.roles {
		reaching[name] = wanted.reachedBy(granted)
	}
	reaching[rootRole] = wanted.reachedBy([]*authpb.Permission{everything}) // root can be granted without being created
	holders := map[string][]string{}
	for name, roles := range p.users {
		user := User{Name: name}
		var permissions []Permission
		for _, role := range slices.Sorted(slices.Values(roles)) {
			if len(reaching[role]) > 0 {
				user.Roles = append(user.Roles, role)
				permissions = append(permissions, reaching[role]...)
				holders[role] = append(holders[role], name)
			}
		}
		if len(permissions) > 0 {
			user.Rights = wanted.rights(permissions)
			r.Users = append(r.Users, user)
		}
	}
	for name, permissions := range reaching {
		_, created := p.roles[name]
		users := append([]string{}, holders[name]...)
		if len(permissions) > 0 && (created || len(users) > 0) {
			slices.Sort(users)
			role := Role{Name: name, Rights: wanted.rights(permissions), Users: users, Permissions: permissions}
			r.Roles = append(r.Roles, role)
		}
	}
	slices.SortFunc(r.Users, func(a, b User) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(r.Roles, func(a, b Role) int { return cmp.Compare(a.Name, b.Name) })
	return r
}

// reachedBy returns the permissions in granted that cover at least one key of k.
func (k Keys) reachedBy(granted []*authpb.Permission) (reaching []Permission) {
	for _, g := range granted {
		name, known := authpb.Permission_Type_name[int32(g.PermType)] // etcd stores unknown types, which grant nothing
		p := Permission{Type: strings.ToLower(name), Key: g.Key, RangeEnd: g.RangeEnd}
		p.Covers = k.coveredBy([]Keys{p.Keys})
		if known && p.Covers != None {
			reaching = append(reaching, p)
		}
	}
	return reaching
}

func (k Keys) rights(permissions []Permission) Rights {
	var readable, writable []Keys
	for _, p := range permissions {
		if p.Type != "write" {
			readable = append(readable, p.Keys)
		}
		if p.Type != "read" {
			writable = append(writable, p.Keys)
		}
	}
	return Rights{Read: k.coveredBy(readable), Write: k.coveredBy(writable)}
}

// Single reports whether k is one key, and not a range. Access to one key is never partial.
func (k Keys) Single() bool { return len(k.RangeEnd) == 0 }

// Text describes the keys in words, such as "prefix /a/". It does not escape special characters.
func (k Keys) Text() string {
	key := string(k.Key)
	end := string(k.RangeEnd)
	switch {
	case k.Single():
		return "key " + key
	case key == listing.Unbounded && end == listing.Unbounded:
		return "all keys"
	case end == clientv3.GetPrefixRangeEnd(key):
		return "prefix " + key
	case end == listing.Unbounded:
		return "from " + key + " on"
	}
	return "from " + key + " up to " + end
}

// Word returns the word that a table shows for the extent e of these keys: "no", "yes", "part" or "all".
func (k Keys) Word(e Extent) string {
	switch {
	case e == None:
		return "no"
	case k.Single():
		return "yes"
	}
	return string(e)
}
