package authactor

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/protobuf/encoding/prototext"

	"troupe/proto"
)

// storedPolicy is a policy with the records that its entries have written.
type storedPolicy struct {
	*Policy
	t       *testing.T
	records map[string]proto.BucketWrite
}

// newStoredPolicy has authentication on. The user u may read and write [a, c), read r and write w.
func newStoredPolicy(t *testing.T) *storedPolicy {
	s := &storedPolicy{t: t, records: map[string]proto.BucketWrite{}}
	s.Policy = s.reloaded()
	s.must(`auth_user_add{name:"root"}`, `auth_user_grant_role{user:"root" role:"root"}`, `auth_enable{}`,
		`auth_user_add{name:"u" hashedPassword:"AAAA"}`, `auth_role_add{name:"r"}`,
		`auth_user_grant_role{user:"u" role:"r"}`,
		`auth_role_grant_permission{name:"r" perm{permType:READWRITE key:"a" range_end:"c"}}`,
		`auth_role_grant_permission{name:"r" perm{permType:READ key:"r"}}`,
		`auth_role_grant_permission{name:"r" perm{permType:WRITE key:"w"}}`)
	return s
}

func (s *storedPolicy) reloaded() *Policy {
	p, err := LoadPolicy(slices.Collect(maps.Values(s.records)))
	if err != nil {
		s.t.Fatal(err)
	}
	return p.(*Policy)
}

func (s *storedPolicy) parse(text string) *pb.InternalRaftRequest {
	r := &pb.InternalRaftRequest{}
	if err := prototext.Unmarshal([]byte(text), r); err != nil {
		s.t.Fatalf("%s: %v", text, err)
	}
	return r
}

func (s *storedPolicy) apply(text string) error {
	outcome, err := s.Apply(1, s.parse(text))
	if err != nil {
		return err
	}
	s.Policy = outcome.Policy.(*Policy)
	for _, w := range outcome.Writes {
		key := fmt.Sprintf("%s/%s", w.Bucket, w.Key)
		if s.records[key] = w; w.Delete {
			delete(s.records, key)
		}
	}
	return nil
}

func (s *storedPolicy) must(entries ...string) {
	s.t.Helper()
	for _, text := range entries {
		if err := s.apply(text); err != nil {
			s.t.Fatalf("%s: %v", text, err)
		}
	}
}

func describePolicy(p *Policy) string {
	lines := []string{fmt.Sprint(p.enabled, p.revision)}
	for _, role := range p.roles.Values() {
		lines = append(lines, role.record.String())
	}
	for _, u := range p.users.Values() {
		var roles []*authpb.Role
		for _, index := range u.grants.roles {
			roles = append(roles, index.role)
		}
		lines = append(lines, fmt.Sprint(u.record, u.root, roles))
	}
	return strings.Join(lines, "\n")
}

func TestPolicy_ApplyLeavesTheOldPolicyAndStoresTheNew(t *testing.T) {
	s, long := newStoredPolicy(t), strings.Repeat("n", proto.AuthNameBytesMax+1)
	for _, c := range []struct {
		entry     string
		err       error
		revisions uint64
	}{
		{`auth_enable{}`, nil, 0},
		{`auth_user_add{}`, ErrUserEmpty, 0},
		{`auth_user_add{name:"u" hashedPassword:"!"}`, ErrUserExists, 0},
		{`auth_user_add{name:"v" hashedPassword:"!"}`, ErrNoPassword, 0},
		{`auth_user_add{name:"v" password:"` + long + `"}`, ErrNoPassword, 0},
		{`auth_user_add{name:"` + long + `"}`, ErrInvalidManagement, 0},
		{`auth_user_add{name:"v" hashedPassword:"!" options{no_password:true}}`, nil, 1},
		{`authenticate{name:"v"}`, ErrAuthFailed, 0},
		{`authenticate{name:"x"}`, ErrAuthFailed, 0},
		{`authenticate{name:"u"}`, nil, 0},
		{`auth_user_change_password{name:"x"}`, ErrUserNotFound, 0},
		{`auth_user_change_password{name:"u" hashedPassword:"BBBB"}`, nil, 1},
		{`auth_role_get{role:"root"}`, ErrRoleNotFound, 0},
		{`auth_role_add{}`, ErrRoleEmpty, 0},
		{`auth_role_add{name:"r"}`, ErrRoleExists, 0},
		{`auth_role_add{name:"` + long + `"}`, ErrInvalidManagement, 0},
		{`auth_role_add{name:"root"}`, nil, 1},
		{`auth_user_grant_role{user:"x" role:"x"}`, ErrUserNotFound, 0},
		{`auth_user_grant_role{user:"u" role:"x"}`, ErrRoleNotFound, 0},
		{`auth_user_grant_role{user:"u" role:"r"}`, nil, 0},
		{`auth_user_grant_role{user:"root" role:"r"}`, nil, 1},
		{`auth_role_grant_permission{name:"x"}`, ErrPermissionNotGiven, 0},
		{`auth_role_grant_permission{name:"x" perm{}}`, ErrInvalidManagement, 0},
		{`auth_role_grant_permission{name:"x" perm{range_end:"\0"}}`, ErrInvalidManagement, 0},
		{`auth_role_grant_permission{name:"x" perm{key:"a" range_end:"a"}}`, ErrInvalidManagement, 0},
		{`auth_role_grant_permission{name:"x" perm{key:"a"}}`, ErrRoleNotFound, 0},
		{`auth_role_grant_permission{name:"r" perm{key:"w"}}`, nil, 1},
		{`auth_role_grant_permission{name:"r" perm{key:"b" range_end:"\0"}}`, nil, 1},
		{`auth_role_revoke_permission{role:"r" key:"a"}`, ErrPermissionNotGranted, 0},
		{`auth_role_revoke_permission{role:"r" key:"r" range_end:""}`, nil, 1},
		{`auth_user_revoke_role{name:"u" role:"r"}`, nil, 1},
		{`auth_user_revoke_role{name:"u" role:"r"}`, ErrRoleNotGranted, 0},
		{`auth_role_delete{role:"r"}`, nil, 1},
		{`auth_user_revoke_role{name:"root" role:"root"}`, ErrInvalidManagement, 0},
		{`auth_user_delete{name:"root"}`, ErrInvalidManagement, 0},
		{`auth_role_delete{role:"root"}`, ErrInvalidManagement, 0},
		{`auth_disable{}`, nil, 1},
		{`auth_disable{}`, nil, 0},
		{`authenticate{name:"u"}`, ErrNotEnabled, 0},
		{`auth_role_delete{role:"root"}`, nil, 1},
		{`auth_enable{}`, ErrRootRoleMissing, 0},
		{`auth_user_delete{name:"root"}`, nil, 1},
		{`auth_enable{}`, ErrRootUserMissing, 0},
	} {
		old, before := s.Policy, describePolicy(s.Policy)
		err := s.apply(c.entry)
		if !errors.Is(err, c.err) || s.revision != old.revision+c.revisions || (s.Policy == old) != (c.revisions == 0) {
			t.Fatalf("%.80s: %v, revision %d after %d", c.entry, err, s.revision, old.revision)
		}
		if describePolicy(old) != before {
			t.Fatalf("%.80s changed the old policy", c.entry)
		}
		if got, want := describePolicy(s.reloaded()), describePolicy(s.Policy); got != want {
			t.Fatalf("%.80s: stored\n%s\nin memory\n%s", c.entry, got, want)
		}
	}
}

func TestPolicy_HashesThePlainPasswordOfAnOldEntry(t *testing.T) {
	s := newStoredPolicy(t)
	s.must(`auth_user_add{name:"old" password:"secret"}`)
	if err := bcrypt.CompareHashAndPassword(s.reloaded().User("old").Password, []byte("secret")); err != nil {
		t.Error(err)
	}
}

type attachedKeyMap map[proto.LeaseID][][]byte

func (m attachedKeyMap) AttachedKeys(id proto.LeaseID, from []byte) iter.Seq[[]byte] {
	first, _ := slices.BinarySearchFunc(m[id], from, slices.Compare)
	return slices.Values(m[id][first:])
}

func TestPolicy_CheckEntry(t *testing.T) {
	s, leases := newStoredPolicy(t), attachedKeyMap{1: {[]byte("a"), []byte("w")}, 2: {[]byte("a"), []byte("r")}}
	callers := []proto.Identity{
		{}, {User: "gone", AuthRevision: s.revision}, {User: "u", AuthRevision: s.revision},
		{User: "root", AuthRevision: 1}, {User: "root", AuthRevision: s.revision + 1},
	}
	results := map[byte]error{'E': ErrUserEmpty, 'D': ErrPermissionDenied, 'O': ErrOldRevision, 'N': ErrUserNotFound}
	for entry, want := range map[string]string{ // one letter for each caller
		`put{key:"w" lease:1}`:                "ED.O.",
		`put{key:"w" lease:2}`:                "EDDO.",
		`put{key:"w" prev_kv:true}`:           "EDDO.",
		`range{key:"r"}`:                      "ED.O.",
		`delete_range{key:"a" range_end:"d"}`: "EDDO.",
		`delete_range{key:"w" prev_kv:true}`:  "EDDO.",
		`txn{success{request_txn{}}}`:         ".....",
		`txn{compare{key:"w"}}`:               "EDDO.",
		`txn{failure{request_txn{success{request_put{key:"a" lease:2}}}}}`: "EDDO.",
		`lease_revoke{ID:1}`:         "ED...",
		`lease_revoke{ID:2}`:         "EDD..",
		`lease_revoke{ID:3}`:         ".....",
		`auth_user_list{}`:           "END..",
		`auth_user_get{name:"u"}`:    "EN...",
		`auth_user_get{name:"root"}`: "END..",
		`auth_role_get{role:"r"}`:    "EN...",
		`auth_role_get{role:"x"}`:    "END..",
		`auth_status{}`:              ".....",
		`compaction{}`:               ".....",
		`lease_grant{}`:              ".....",
		`alarm{}`:                    ".....",
	} {
		for i, who := range callers {
			if err := s.CheckEntry(who, s.parse(entry), leases); !errors.Is(err, results[want[i]]) {
				t.Errorf("%s by %v: %v, want %v", entry, who, err, results[want[i]])
			}
			if err := (*Policy)(nil).CheckEntry(who, s.parse(entry), leases); err != nil {
				t.Errorf("%s without a policy: %v", entry, err)
			}
		}
	}
	if s.CheckLeaseRead(callers[2], 1, leases) == nil || s.CheckLeaseRead(callers[2], 2, leases) != nil {
		t.Error("u may read the keys of lease 2, but not those of lease 1")
	}
}

func TestPolicy_SameCredentials(t *testing.T) {
	for _, c := range []struct {
		entries            string
		applied, installed bool
	}{
		{`auth_role_delete{role:"r"}; auth_user_change_password{name:"root"}`, true, true},
		{`auth_user_change_password{name:"u" hashedPassword:"BBBB"}`, false, false},
		{`auth_user_change_password{name:"u" hashedPassword:"AAAA"}; auth_role_delete{role:"r"}`, false, true},
		{`auth_user_delete{name:"u"}`, false, false},
		{`auth_user_delete{name:"u"}; auth_user_add{name:"u" hashedPassword:"AAAA"}`, false, true},
		{`auth_disable{}`, false, false},
		{`auth_disable{}; auth_enable{}`, false, true},
	} {
		s := newStoredPolicy(t)
		earlier := s.Policy
		s.must(strings.Split(c.entries, ";")...)
		applied, installed := s.SameCredentials(earlier, "u"), s.reloaded().SameCredentials(earlier, "u")
		if applied != c.applied || installed != c.installed {
			t.Errorf("%s: %t, across a snapshot %t", c.entries, applied, installed)
		}
		if s.Enabled() && s.User("u") != nil && !s.SameCredentials(s.Policy, "u") {
			t.Errorf("%s: a new login does not stand", c.entries)
		}
	}
}

func TestPolicy_AllocationsWithManyUsers(t *testing.T) {
	const users = 2000
	s := newStoredPolicy(t)
	for i := range users {
		s.must(fmt.Sprintf(`auth_user_add{name:"%d"}`, i), fmt.Sprintf(`auth_user_grant_role{user:"%d" role:"r"}`, i))
	}
	who := proto.Identity{User: "u", AuthRevision: s.revision}
	txn := s.parse(`txn{compare{key:"a" range_end:"b"} success{request_put{key:"a"}}}`)
	var err error
	if n := testing.AllocsPerRun(100, func() { err = s.CheckEntry(who, txn, nil) }); n != 0 || err != nil {
		t.Errorf("a check: %v allocations, %v", n, err)
	}
	for entry, limit := range map[string]float64{
		`auth_user_add{name:"new"}`: 100, `auth_role_grant_permission{name:"r" perm{key:"k"}}`: 5 * users,
	} {
		r := s.parse(entry)
		if n := testing.AllocsPerRun(10, func() { _, err = s.Apply(1, r) }); n > limit || err != nil {
			t.Errorf("%s: %v allocations, %v", entry, n, err)
		}
	}
}

func TestLoadPolicy_NamesADamagedRecord(t *testing.T) {
	for _, bucket := range []proto.Bucket{proto.BucketAuth, proto.BucketAuthUsers, proto.BucketAuthRoles} {
		_, err := LoadPolicy([]proto.BucketWrite{{Bucket: bucket, Key: []byte(revisionRecord), Value: []byte{0xff}}})
		if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("bucket %s, key %q", bucket, revisionRecord)) {
			t.Errorf("%s: %v", bucket, err)
		}
	}
}
