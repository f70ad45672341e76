package replay

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// access is the state of authentication, users and roles at one restore point.
type access struct {
	// records are the contents of the three auth buckets. users, roles and passwords are decoded from them.
	records []proto.BucketWrite
	enabled bool
	// users maps each user to its roles, and roles maps each role to its permissions. The values are phrases for messages,
	// such as `the role "admin"`.
	users, roles map[string][]string
	passwords    map[string][]byte
}

func decodeAccess(enabled bool, records []proto.BucketWrite) (access, error) {
	a := access{records, enabled, map[string][]string{}, map[string][]string{}, map[string][]byte{}}
	for _, record := range records {
		name := string(record.Key)
		switch record.Bucket {
		case proto.BucketAuthUsers:
			var user authpb.User
			if err := protobuf.Unmarshal(record.Value, &user); err != nil {
				return a, fmt.Errorf("the user %q: %w", name, err)
			}
			a.passwords[name] = user.Password
			a.users[name] = nil
			for _, role := range user.Roles {
				a.users[name] = append(a.users[name], fmt.Sprintf("the role %q", role))
			}
		case proto.BucketAuthRoles:
			var role authpb.Role
			if err := protobuf.Unmarshal(record.Value, &role); err != nil {
				return a, fmt.Errorf("the role %q: %w", name, err)
			}
			a.roles[name] = nil
			for _, p := range role.KeyPermission {
				a.roles[name] = append(a.roles[name], describePermission(p))
			}
		default:
		}
	}
	return a, nil
}

// changesTo returns one sentence for each difference between a and the later state.
func (a access) changesTo(later access) (changes []string) {
	if a.enabled != later.enabled {
		changes = append(changes, "authentication was turned "+map[bool]string{true: "on", false: "off"}[later.enabled])
	}
	changes = append(changes, compareHolders("user", a.users, later.users)...)
	for _, name := range slices.Sorted(maps.Keys(a.passwords)) {
		if password, exists := later.passwords[name]; exists && !bytes.Equal(password, a.passwords[name]) {
			changes = append(changes, fmt.Sprintf("user %q has a new password", name))
		}
	}
	return append(changes, compareHolders("role", a.roles, later.roles)...)
}

// compareHolders describes which users were added or deleted, and which roles they have gained or lost. With the kind
// "role", it does the same for roles and their permissions.
func compareHolders(kind string, before, after map[string][]string) (changes []string) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		add := func(change string) { changes = append(changes, fmt.Sprintf("%s %q %s", kind, name, change)) }
		held, existed := before[name]
		holds, exists := after[name]
		if !exists {
			add("was deleted")
			continue
		}
		if !existed {
			add("was added")
		}
		for _, lost := range without(held, holds) {
			add("has lost " + lost)
		}
		for _, gained := range without(holds, held) {
			add("has gained " + gained)
		}
	}
	return changes
}

func without(items, others []string) []string {
	excluded := map[string]bool{}
	for _, item := range others {
		excluded[item] = true
	}
	return slices.DeleteFunc(slices.Clone(items), func(item string) bool { return excluded[item] })
}

func describePermission(p *authpb.Permission) string {
	return strings.ToLower(p.GetPermType().String()) + " on " + describeRange(p.GetKey(), p.GetRangeEnd())
}

func describeRange(key, end []byte) string {
	switch last := len(key) - 1; {
	case len(end) == 0:
		return fmt.Sprintf("%q", key)
	case string(end) == "\x00":
		return fmt.Sprintf("the keys from %q", key)
	case len(end) == len(key) && bytes.HasPrefix(end, key[:last]) && end[last] == key[last]+1:
		return fmt.Sprintf("the prefix %q", key)
	}
	return fmt.Sprintf("the keys from %q up to %q", key, end)
}

// describeAccessChange describes a request that changes users, roles or authentication. The description never contains
// a password. It is "" for any other request.
func describeAccessChange(r *pb.InternalRaftRequest) string {
	switch {
	case r == nil:
	case r.AuthEnable != nil:
		return "turn authentication on"
	case r.AuthDisable != nil:
		return "turn authentication off"
	case r.AuthUserAdd != nil:
		return fmt.Sprintf("add user %q", r.AuthUserAdd.Name)
	case r.AuthUserDelete != nil:
		return fmt.Sprintf("delete user %q", r.AuthUserDelete.Name)
	case r.AuthUserChangePassword != nil:
		return fmt.Sprintf("change the password of user %q", r.AuthUserChangePassword.Name)
	case r.AuthUserGrantRole != nil:
		return fmt.Sprintf("grant user %q the role %q", r.AuthUserGrantRole.User, r.AuthUserGrantRole.Role)
	case r.AuthUserRevokeRole != nil:
		return fmt.Sprintf("revoke from user %q the role %q", r.AuthUserRevokeRole.Name, r.AuthUserRevokeRole.Role)
	case r.AuthRoleAdd != nil:
		return fmt.Sprintf("add role %q", r.AuthRoleAdd.Name)
	case r.AuthRoleDelete != nil:
		return fmt.Sprintf("delete role %q", r.AuthRoleDelete.Role)
	case r.AuthRoleGrantPermission != nil:
		grant := r.AuthRoleGrantPermission
		return fmt.Sprintf("grant role %q %s", grant.Name, describePermission(grant.Perm))
	case r.AuthRoleRevokePermission != nil:
		revoke := r.AuthRoleRevokePermission
		keys := describeRange(revoke.Key, revoke.RangeEnd)
		return fmt.Sprintf("revoke from role %q the permission on %s", revoke.Role, keys)
	}
	return ""
}
