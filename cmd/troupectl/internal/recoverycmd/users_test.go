package recoverycmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"

	"troupe/authactor"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
	"troupe/proto"
)

type request = pb.InternalRaftRequest

func addUser(name string) *request {
	return &request{AuthUserAdd: &pb.AuthUserAddRequest{Name: name, HashedPassword: "c2VjcmV0"}}
}

func deleteUser(name string) *request {
	return &request{AuthUserDelete: &pb.AuthUserDeleteRequest{Name: name}}
}

// withUsers archives the users root and gone and the role shop, and then revisions 2 and 3.
func withUsers(t *testing.T) (_ *backuptest.History, _ objectstore.Store, url string) {
	dir := t.TempDir()
	store, err := objectstore.Open(dir, "")
	must(t, err)
	h := backuptest.New(t, store, 1)
	h.Base()
	h.Apply(addUser("root"), addUser("gone"), &request{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "shop"}},
		&request{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{
			Name: "shop", Perm: &authpb.Permission{Key: []byte("/pay/"), RangeEnd: []byte("/pay0")},
		}}, backuptest.Put("k", "good", 0), backuptest.Put("k", "bad", 0))
	h.Segment()
	return h, store, "--url=" + dir
}

// withdraw makes every kind of change, and one that fails.
func withdraw(h *backuptest.History) {
	h.Apply(deleteUser("gone"), deleteUser("nobody"),
		&request{AuthRoleRevokePermission: &pb.AuthRoleRevokePermissionRequest{
			Role: "shop", Key: []byte("/pay/"), RangeEnd: []byte("/pay0"),
		}},
		&request{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: "root", HashedPassword: "bmV3"}},
		&request{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		&request{AuthEnable: &pb.AuthEnableRequest{}})
	h.Segment()
}

// restoredAccess restores revision 2, and reports whether it has authentication and the user gone.
func restoredAccess(t *testing.T, pattern string, flags ...string) (enabled, gone bool) {
	t.Helper()
	dir := t.TempDir()
	expect(t, 0, pattern, append([]string{"restore", "--to-revision=2", "--data-dir", dir}, flags...)...)
	store, err := replay.OpenStore(filepath.Join(dir, "member/snap/db"), replay.StoreOptions{})
	must(t, err)
	defer func() { must(t, store.Close()) }()
	return store.State().AuthEnabled, store.State().Auth.(*authactor.Policy).User("gone") != nil
}

func TestRestore_KeepsLaterRevocationsOfCertificates(t *testing.T) {
	t.Parallel()
	h, _, url := withUsers(t)
	h.AddMember(1)
	publish := &membershippb.ClusterMemberAttrSetRequest{Member_ID: 1, MemberAttributes: &membershippb.Attributes{}}
	(&proto.Publication{Add: "app"}).AttachTo(publish)
	h.Apply(&request{ClusterMemberAttrSet: publish})
	h.Segment()
	for flag, want := range map[string]bool{"--write-out=simple": true, "--users=latest": true, "--users=moment": false} {
		dir := t.TempDir()
		expect(t, 0, "", "restore", "--to-revision=2", "--data-dir", dir, url, flag)
		store, err := replay.OpenStore(filepath.Join(dir, "member/snap/db"), replay.StoreOptions{})
		must(t, err)
		if _, revoked := store.State().Membership.Revocations.All()[proto.RevocationID("app")]; revoked != want {
			t.Errorf("%s: revoked is %t", flag, revoked)
		}
		must(t, store.Close())
	}
}

func TestRestore_UndoesNoChangeOfAccessUnasked(t *testing.T) {
	t.Parallel()
	h, _, url := withUsers(t)
	h.Apply(addUser("brief"), deleteUser("brief"))
	h.Segment()
	restoredAccess(t, `start at revision \d+\n$`, url)

	withdraw(h)
	dir := t.TempDir()
	for _, flag := range []string{"--data-dir", "--snapshot-file"} {
		expect(t, 1, `nothing was restored: access has changed between revision 2 and .*:
    authentication was turned on
    user "gone" was deleted
    user "root" has gained the role "root"
    user "root" has a new password
    role "shop" has lost read on the prefix "/pay/"
  pass --users=latest`, "restore", url, "--to-revision=2", flag, dir+"/new")
		wantFiles(t, dir, 0)
	}
	expect(t, 1, "must be moment or latest", "restore", url, "--users=all", "--data-dir", dir)
	if enabled, gone := restoredAccess(t, `start at revision \d+\n$`, url, "--users=moment"); enabled || !gone {
		t.Errorf("the moment has authentication %t, and the user %t", enabled, gone)
	}
	const said = "users and roles are those of revision 3"
	if enabled, gone := restoredAccess(t, said, url, "--users=latest"); !enabled || gone {
		t.Errorf("the latest have authentication %t, and the user %t", enabled, gone)
	}
	expect(t, 0, "", "restore", url, "--to-revision=2", "--users=latest", "--snapshot-file", dir+"/file")
	expect(t, 0, "", "restore", url, "--data-dir", dir+"/latest")
	expect(t, 0, "", "restore", url, "--to-revision=3", "--data-dir", dir+"/last")
	expect(t, 0, "good", "export", "k", url, "--to-revision=2")
}

func TestRestore_FindsAWithdrawalInAGap(t *testing.T) {
	t.Parallel()
	h, _, url := withUsers(t)
	h.Apply(deleteUser("gone"))
	h.Gap()
	h.Base()
	for _, chain := range []string{"", "c1-0001"} {
		expect(t, 1, `"gone" was deleted`, "restore", url, "--to-revision=2", "--chain", chain, "--data-dir", t.TempDir())
	}
}

func TestRestore_TakesTheLatestUsersOnlyFromARestoredSuccessor(t *testing.T) {
	t.Parallel()
	for kind, status := range map[continuous.OriginKind]int{continuous.Restored: 1, continuous.Empty: 0} {
		old, store, url := withUsers(t)
		next := backuptest.New(t, store, 2)
		next.Now = old.Now.AddDate(0, 0, 1)
		next.Origin = &continuous.Origin{Kind: kind, At: next.Apply(addUser("root"))}
		next.Base()
		expect(t, status, "", "restore", url, "--to-revision=2", "--chain", old.Chain, "--data-dir", t.TempDir())
	}
}

func TestRestore_WarnsIfTheLaterBackupIsUnreadable(t *testing.T) {
	t.Parallel()
	for withdrawn, want := range map[bool]int{false: 0, true: 1} { // before the damage
		h, _, url := withUsers(t)
		if withdrawn {
			withdraw(h)
		}
		h.Apply(backuptest.Put("k", "later", 0))
		segment := filepath.Join(strings.TrimPrefix(url, "--url="), h.Segment().Name)
		h.Segment()
		must(t, os.WriteFile(segment, append(readFile(t, segment), 0), 0o600))
		expect(t, want, "Warning: later changes of users and roles may be undone unnoticed: .* is altered",
			"restore", url, "--to-revision=2", "--data-dir", t.TempDir())
	}
}

func TestLog_ShowsChangesOfAccess(t *testing.T) {
	t.Parallel()
	h, _, url := withUsers(t)
	withdraw(h)
	expect(t, 0, `1 +ACCESS +- +grant role "shop" read on the prefix "/pay/"\n.*3 +PUT +- +k\n`+
		`\S+ +3 +ACCESS +- +delete user "gone"\n`, "log", "", url)
	out := expect(t, 0, `"operation":"ACCESS".*"change":"turn authentication on"`, "log", "--users", url, "-w=json")
	if strings.Count(out, "\n") != 9 || strings.Contains(out, "nobody") || strings.Contains(out, "c2VjcmV0") {
		t.Errorf("want the 9 changes, and no password:\n%s", out)
	}
	expect(t, 0, `^TIME[^\n]*\n[^\n]*PUT[^\n]*\n[^\n]*PUT[^\n]*\n`+logEnd, "log", "k", url)
	expect(t, 0, "^No change matches", "log", "", url, "--deletions")
	expect(t, 1, "PREFIX", "log", url)
	expect(t, 1, "PREFIX", "log", "k", "--users", url)
}
