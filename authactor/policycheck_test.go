package authactor

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"sort"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"

	"troupe/proto"
)

// plainChecker checks permissions in the obvious way, as etcd does: it has one index of all the roles of a user, and
// visits every key of a lease.
type plainChecker struct {
	policy *Policy
	who    proto.Identity
	needs  *Needs
}

func (c plainChecker) allow(kind authpb.Permission_Type, key, end []byte) bool {
	var stored []keyInterval
	for _, name := range c.policy.User(c.who.User).GetRoles() {
		role, _ := c.policy.roles.Get(name)
		for _, p := range role.record.GetKeyPermission() {
			if p.PermType == kind || p.PermType == authpb.Permission_READWRITE {
				stored = append(stored, intervalOf(p.Key, p.RangeEnd))
			}
		}
	}
	merged := mergeIntervals(slices.Clone(stored))
	i := sort.Search(len(merged), func(i int) bool { return keyBound(key).below(merged[i].end) })
	switch wanted := intervalOf(key, end); {
	case i == len(merged) || keyBound(key).below(merged[i].begin):
		return false
	case wanted.empty():
		return newIntervalTree(stored).covers(wanted)
	default:
		return !merged[i].end.below(wanted.end)
	}
}

func (c plainChecker) isRoot() bool {
	return slices.Contains(c.policy.User(c.who.User).GetRoles(), rootName)
}

func (c plainChecker) check(kind authpb.Permission_Type, key, end []byte) error {
	switch {
	case c.who.AuthRevision == 0:
		return ErrUserEmpty
	case c.who.AuthRevision < c.policy.revision:
		return ErrOldRevision
	case c.isRoot() || c.allow(kind, key, end):
		return nil
	}
	return c.needs.deny(kind, key, end)
}

func (c plainChecker) lease(kind authpb.Permission_Type, keys [][]byte) error {
	for _, key := range keys {
		if err := c.check(kind, key, nil); err != nil && !c.isRoot() {
			return err
		}
	}
	return nil
}

// randomKey draws from few keys, so that ranges often touch, overlap or are inverted.
func randomKey(random *rand.Rand) []byte {
	if random.IntN(8) == 0 {
		return []byte([]string{"", "\x00", "\xff"}[random.IntN(3)])
	}
	return append([]byte{'a' + byte(random.IntN(6))}, []string{"", "", "", "\x00", "a"}[random.IntN(5)]...)
}

// randomPolicy has the users u0 to u3. Its roles include the empty and inverted permissions that old etcd stored.
func randomPolicy(random *rand.Rand) *Policy {
	p := &Policy{enabled: true, revision: 2, users: newNameTable[policyUser](), roles: newNameTable[policyRole]()}
	names := []string{"deleted"}
	roles, permissionsMax := 5, 5
	if random.IntN(3) == 0 { // so that checks pass roleSearchesMax
		roles, permissionsMax = 2*roleSearchesMax, 1
	}
	for i := range roles {
		role := &authpb.Role{}
		for range random.IntN(permissionsMax + 1) {
			role.KeyPermission = append(role.KeyPermission, &authpb.Permission{
				PermType: authpb.Permission_Type(random.IntN(3)), Key: randomKey(random), RangeEnd: randomKey(random),
			})
		}
		names = append(names, fmt.Sprint("r", i))
		p.roles.Set(names[i+1], newPolicyRole(role))
	}
	for i := range 4 {
		roles := slices.DeleteFunc(slices.Clone(names), func(string) bool { return random.IntN(3) == 0 })
		if random.IntN(20) == 0 {
			roles = append(roles, rootName)
		}
		p.users.Set(fmt.Sprint("u", i), p.resolveUser(&authpb.User{Roles: roles}, 0))
	}
	return p
}

// randomLease returns sorted keys, of which plain may mostly access all, or else nearly every check would fail.
func randomLease(random *rand.Rand, plain plainChecker, kind authpb.Permission_Type) (keys [][]byte) {
	strangers := random.IntN(3) == 0
	for range random.IntN(24) {
		key := randomKey(random)
		if len(key) > 0 && (strangers || random.IntN(20) == 0 || plain.allow(kind, key, nil)) {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, slices.Compare)
	return slices.CompactFunc(keys, slices.Equal)
}

func TestChecks_AgreeWithThePlainChecker(t *testing.T) {
	random, permitted := rand.New(rand.NewPCG(3, 4)), map[string]int{}
	for range 2000 {
		p := randomPolicy(random)
		for range 50 {
			who := proto.Identity{User: fmt.Sprint("u", random.IntN(5)), AuthRevision: uint64(min(random.IntN(20), 2))}
			plain, kind := plainChecker{policy: p, who: who}, authpb.Permission_Type(random.IntN(2))
			key, end := randomKey(random), randomKey(random)
			got, want := p.keyChecker(who, nil).check(kind, key, end), plain.check(kind, key, end)
			if !errors.Is(got, want) {
				t.Fatalf("%v of [%q, %q) by %v: %v, want %v\n%s", kind, key, end, who, got, want, describePolicy(p))
			}
			if got == nil && !plain.isRoot() {
				permitted[shapeOf(p, who.User, kind, key, end)]++
			}

			leases := attachedKeyMap{1: randomLease(random, plain, kind)}
			got, want = p.keyChecker(who, leases).lease(kind, 1), plain.lease(kind, leases[1])
			needs := p.NeedsOf(func(noting *Policy) { _ = noting.keyChecker(who, leases).lease(kind, 1) })
			plain.needs = new(Needs)
			_ = plain.lease(kind, leases[1])
			if !errors.Is(got, want) || !reflect.DeepEqual(needs, *plain.needs) {
				t.Fatalf("%v of %q by %v: %v and %v, want %v and %v\n%s", kind, leases[1], who, got, needs, want,
					*plain.needs, describePolicy(p))
			}
			if got == nil && !plain.isRoot() && len(leases[1]) > 3 {
				permitted["a lease"]++
			}
		}
	}
	for _, shape := range []string{"empty or inverted", "in one role", "across roles", "a lease"} {
		if permitted[shape] < 100 {
			t.Errorf("only %d permitted cases are of the kind %q", permitted[shape], shape)
		}
	}
}

// shapeOf classifies a permitted range.
func shapeOf(p *Policy, user string, kind authpb.Permission_Type, key, end []byte) string {
	u, _ := p.users.Get(user)
	suffices := func(role *roleIndex) bool { return (&grants{roles: []*roleIndex{role}}).allow(kind, key, end) }
	switch {
	case intervalOf(key, end).empty():
		return "empty or inverted"
	case slices.ContainsFunc(u.grants.roles, suffices):
		return "in one role"
	}
	return "across roles"
}

// countedKeys counts the keys that a check visits.
type countedKeys struct {
	attachedKeyMap
	visited int
}

func (c *countedKeys) AttachedKeys(id proto.LeaseID, from []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for key := range c.attachedKeyMap.AttachedKeys(id, from) {
			c.visited++
			if !yield(key) {
				return
			}
		}
	}
}

func TestCheckLease_SkipsTheKeysOfAPermittedInterval(t *testing.T) {
	s, leases := newStoredPolicy(t), &countedKeys{attachedKeyMap: attachedKeyMap{}}
	for i := range 1000 {
		leases.attachedKeyMap[1] = append(leases.attachedKeyMap[1], fmt.Appendf(nil, "a%04d", i))
	}
	leases.attachedKeyMap[1] = append(leases.attachedKeyMap[1], []byte("w"))
	who := proto.Identity{User: "u", AuthRevision: s.revision}
	check(t, s.CheckLeaseWrite(who, 1, leases), nil)
	check(t, s.CheckLeaseRead(who, 1, leases), ErrPermissionDenied)
	if leases.visited > 6 {
		t.Errorf("two checks have visited %d keys", leases.visited)
	}
}

func TestGrants_AUserKeepsNoIndexOfItsOwn(t *testing.T) {
	s := newStoredPolicy(t)
	s.must(`auth_role_add{name:"own"}`, `auth_user_grant_role{user:"u" role:"own"}`,
		`auth_role_grant_permission{name:"own" perm{permType:READ key:"c" range_end:"e"}}`)
	who := proto.Identity{User: "u", AuthRevision: s.revision}
	check(t, s.CheckRead(who, []byte("a"), []byte("e")), nil)
	check(t, s.CheckRead(who, []byte("b"), []byte("b")), nil) // an empty range needs the tree
	u, _ := s.users.Get("u")
	shared, _ := s.roles.Get("r")
	if !slices.Contains(u.grants.roles, shared.index) {
		t.Error("the user does not share the role's index")
	}
	runtime.GC()
	if u.grants.trees[authpb.Permission_READ].Value() != nil {
		t.Error("the user's tree has outlasted a collection")
	}
	check(t, s.CheckRead(who, []byte("b"), []byte("b")), nil)
}

func TestGrantSearch_SearchesManyRolesOnlyOnce(t *testing.T) {
	const roles = 500
	g, keyOf := &grants{}, func(i int) []byte { return fmt.Appendf(nil, "k%03d", i) }
	for i := range roles {
		g.roles = append(g.roles, &roleIndex{role: &authpb.Role{
			KeyPermission: []*authpb.Permission{{Key: keyOf(i), RangeEnd: keyOf(i + 1)}}}})
	}
	search := grantSearch{grants: g, kind: authpb.Permission_READ}
	for i := range roles + 1 {
		if _, permitted := search.reach(keyOf(i)); permitted != (i < roles) {
			t.Fatalf("key %d: permitted %t", i, permitted)
		}
	}
	if search.roleSearches > roles {
		t.Errorf("%d searches in %d roles", search.roleSearches, roles)
	}
}
