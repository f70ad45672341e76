package applycmd

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/proto"
	"troupe/storeactor"
)

// snapshotWith returns the path of a snapshot in which the user app has these roles.
func snapshotWith(t *testing.T, roles ...string) string {
	user, err := protobuf.Marshal(&authpb.User{Name: []byte("app"), Roles: roles})
	must(t, err)
	path := filepath.Join(t.TempDir(), "saved.db")
	_, err = snapshotfile.Create(t.Context(), path, func(database string) error {
		file, err := storeactor.OpenBoltFile(database, storeactor.BoltOptions{NoSync: true})
		must(t, err)
		must(t, file.Close())
		return storeactor.ReplaceAuth(database,
			[]proto.BucketWrite{{Bucket: proto.BucketAuthUsers, Key: []byte("app"), Value: user}})
	}, nil)
	must(t, err)
	return path
}

func restoringRun(t *testing.T, file string, out io.Writer) *run {
	r := &run{env: &cli.Env{Err: out}, out: out, snapshot: file}
	r.dir = newDir(t, "127.0.0.1")
	must(t, r.readSnapshot(t.Context()))
	return r
}

func TestRestore_AsksForTheUsersOnlyIfTheyDiffer(t *testing.T) {
	t.Chdir(t.TempDir())
	r := restoringRun(t, snapshotWith(t, "reader"), io.Discard)
	same, err := storeactor.InspectDatabase(snapshotWith(t, "reader"), "")
	must(t, err)
	must(t, r.requireSameUsers(same))
	withdrawn, err := storeactor.InspectDatabase(snapshotWith(t), "")
	must(t, err)
	err = r.requireSameUsers(withdrawn)
	if err == nil || !strings.Contains(err.Error(), `has lost the role "reader"`+"\n  pass --users=") {
		t.Errorf("got %v", err)
	}
}

// No member answers in any of these runs.
func TestRestore_KeepsTheLatestUsersForTheNextRun(t *testing.T) {
	t.Chdir(t.TempDir())
	var out strings.Builder
	first := restoringRun(t, snapshotWith(t, "reader"), &out)
	f := facts{Flags: first.flags}
	must(t, first.chooseUsers(t.Context(), f))
	if !strings.Contains(out.String(), "WITHDRAWN SINCE COMES BACK") {
		t.Errorf("no warning: %s", &out)
	}
	first.users = replay.UsersLatest
	if err := first.chooseUsers(t.Context(), f); err == nil {
		t.Error("--users=latest passes without any users")
	}

	latest, err := storeactor.InspectDatabase(snapshotWith(t), "")
	must(t, err)
	must(t, first.replaceUsers(t.Context(), latest.AuthRecords))
	f.Directory.Record.Restores = []planner.Restore{first.flags.Restore}
	second := &run{env: first.env, out: &out, dir: first.dir, snapshot: first.snapshot}
	must(t, second.readSnapshot(t.Context()))
	must(t, second.chooseUsers(t.Context(), f))
	_, err = snapshotfile.Verify(t.Context(), second.sent.path, false, nil)
	must(t, err)
	sent, err := storeactor.InspectDatabase(second.sent.path, "")
	must(t, err)
	must(t, replay.RequireSameAccess(sent, latest, "what the hosts get and the latest"))
}
