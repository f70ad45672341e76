package authactor

import (
	"errors"
	"sync"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestCheckEffect(t *testing.T) {
	type entry = pb.InternalRaftRequest
	const read, write, both = authpb.Permission_READ, authpb.Permission_WRITE, authpb.Permission_READWRITE
	grant := func(role string, kind authpb.Permission_Type, end string) *entry {
		return &entry{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: role,
			Perm: &authpb.Permission{PermType: kind, Key: []byte("a"), RangeEnd: []byte(end)}}}
	}
	revoke := func(role, end string) *entry {
		return &entry{AuthRoleRevokePermission: &pb.AuthRoleRevokePermissionRequest{Role: role, Key: []byte("a"),
			RangeEnd: []byte(end)}}
	}
	password := func(user, hash string) *entry {
		return &entry{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: user, HashedPassword: hash}}
	}
	bootstrap := []*entry{
		{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "app"}}, {AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "root"}},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "ann"}},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "cert", Options: &authpb.UserAddOptions{NoPassword: true}}},
	}
	key := grant("app", read, "")
	for name, c := range map[string]struct {
		// Only the last entry is checked.
		entries []*entry
		want    error
	}{
		"narrower":               {[]*entry{grant("app", both, "b"), grant("app", read, "b")}, nil},
		"narrower behind a key":  {[]*entry{key, grant("app", both, "b"), grant("app", read, "b")}, ErrWiderPermissionStays},
		"other behind a key":     {[]*entry{key, grant("app", write, "b"), grant("app", read, "b")}, ErrWiderPermissionStays},
		"repeated behind a key":  {[]*entry{key, grant("app", read, "b"), grant("app", read, "b")}, nil},
		"wider behind a key":     {[]*entry{key, grant("app", read, "b"), grant("app", both, "b")}, nil},
		"inside a wider range":   {[]*entry{grant("app", both, "c"), grant("app", read, "b")}, nil},
		"revoked":                {[]*entry{key, revoke("app", "")}, nil},
		"granted to root":        {[]*entry{grant("root", read, "b")}, nil},
		"narrower for root":      {[]*entry{grant("root", both, "b"), grant("root", read, "b")}, ErrRootKeepsAll},
		"revoked from root":      {[]*entry{grant("root", both, "b"), revoke("root", "b")}, ErrRootKeepsAll},
		"never granted to root":  {[]*entry{revoke("root", "b")}, nil},
		"granted to no role":     {[]*entry{grant("none", read, "b")}, nil},
		"a password":             {[]*entry{password("ann", "bmV3")}, nil},
		"an impossible password": {[]*entry{password("cert", "bmV3")}, ErrPasswordIgnored},
		"still no password":      {[]*entry{password("cert", "")}, nil},
		"a password for no user": {[]*entry{password("none", "bmV3")}, nil},
	} {
		policy, err := LoadPolicy(nil)
		last := len(c.entries) - 1
		for _, r := range append(bootstrap[:len(bootstrap):len(bootstrap)], c.entries[:last]...) {
			outcome, applyErr := policy.Apply(1, r)
			if err = errors.Join(err, applyErr); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			policy = outcome.Policy
		}
		if got := policy.(*Policy).CheckEffect(c.entries[last]); !errors.Is(got, c.want) || !MayLackEffect(c.entries[last]) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// The gateway checks a request on the policy to which the store is applying another one. The race detector watches.
func TestCheckEffect_RunsBesideApply(t *testing.T) {
	loaded, err := LoadPolicy(nil)
	if err != nil {
		t.Fatal(err)
	}
	policy := loaded.(*Policy)
	var callers sync.WaitGroup
	for _, name := range []string{"a", "b"} {
		callers.Go(func() {
			r := &pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}}
			outcome, err := policy.Apply(1, r)
			if err = errors.Join(err, policy.CheckEffect(r)); err != nil {
				t.Error(err)
			} else if roles := outcome.Policy.(*Policy).roles.Keys(); len(roles) != 1 || roles[0] != name {
				t.Errorf("adding the role %s gave the roles %q", name, roles)
			}
		})
	}
	callers.Wait()
}
