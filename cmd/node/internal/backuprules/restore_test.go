package backuprules_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/backuprules"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want %q", err, want)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(text), 0o600))
}

func member(t *testing.T) *config.Config {
	c := config.Default()
	c.Name, c.DataDir, c.Archive.URL = "a", filepath.Join(t.TempDir(), "volume", "data"), t.TempDir()
	c.InitialCluster = "a=http://localhost:2380,b=http://localhost:2381"
	c.InitialClusterState, c.InitialRestore.RestorePoint = config.StateAuto, "latest"
	return &c
}

// fill archives the key k with the value "first" at revision 2, and "second" at revision 3.
func fill(t *testing.T, c *config.Config, recipients ...age.Recipient) *backuptest.History {
	store, err := config.OpenContinuousBackup(c)
	must(t, err)
	h := backuptest.New(t, store, 1, recipients...)
	h.Base()
	h.Apply(backuptest.Put("k", "first", 0), backuptest.Put("k", "second", 0))
	h.Segment()
	return h
}

func backupOf(t *testing.T, c *config.Config) *backuprules.Backup {
	store, err := config.OpenContinuousBackup(c)
	must(t, err)
	return &backuprules.Backup{Config: c, Store: store, Disk: disk.OS(), Log: zerolog.Nop()}
}

const restoredCluster = 0xb

// tryRestore restores the first of two founders. refusal is the result of the last look at the others.
func tryRestore(t *testing.T, c *config.Config, refusal error) error {
	b := backupOf(t, c)
	plan := autobootstrap.Plan{Member: 1, Cluster: restoredCluster, Members: []proto.Member{{ID: 1}, {ID: 2}}}
	return b.Restore(t.Context(), plan, b.Find(t.Context()).Backup, func() error { return refusal })
}

// restore describes the database that Restore creates, and returns the IDs in its WAL.
func restore(t *testing.T, c *config.Config) (string, raftactor.LogMeta) {
	t.Helper()
	must(t, tryRestore(t, c, nil))
	store, err := replay.OpenStore(config.FilePathOf(c), replay.StoreOptions{LeaseTTLMin: backuptest.LeaseTTLMin})
	must(t, err)
	state := store.State()
	text := fmt.Sprintf("members=%d revision=%d", len(state.Membership.Members), state.Revision)
	must(t, errors.Join(store.Keys(t.Context(), []byte("k"), nil, func(kv *mvccpb.KeyValue) error {
		text += " " + string(kv.Value)
		return nil
	}), store.Close()))
	wal, err := raftactor.InspectLog(disk.ReadOnly(), filepath.Join(c.DataDir, "member", "wal"), state.Applied)
	must(t, err)
	return text, wal.Meta
}

func TestRestore_AsksWhoseUsersAnEarlierRestorePointGets(t *testing.T) {
	c := member(t)
	h := fill(t, c)
	h.Apply(&pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "later"}})
	h.Segment()
	c.InitialRestore.RestorePoint = "2"
	err := tryRestore(t, c, nil)
	wantError(t, err, `role "later" was added`)
	wantError(t, err, "--initial-restore-users=latest")
	for users, revision := range map[replay.Users]uint64{replay.UsersOfRestorePoint: 1, replay.UsersLatest: 2} {
		c.InitialRestore.Users = users
		c.DataDir = t.TempDir()
		must(t, tryRestore(t, c, nil))
		store, err := replay.OpenStore(config.FilePathOf(c), replay.StoreOptions{})
		must(t, err)
		if got := store.State().AuthRevision; got != revision {
			t.Errorf("%s: got the auth revision %d, want %d", users, got, revision)
		}
		must(t, store.Close())
	}
}

func TestRestore_MakesThePlannedClusterAtTheRestorePoint(t *testing.T) {
	c := member(t)
	fill(t, c)
	for point, want := range map[string]string{
		"latest":                  "members=2 revision=1000000003 second",
		"2":                       "members=2 revision=1000000002 first",
		"2020-01-01 12:00:01 UTC": "members=2 revision=1000000002 first",
	} {
		c.InitialRestore.RestorePoint, c.DataDir = point, t.TempDir()
		got, ids := restore(t, c)
		if got != want || ids.Cluster != restoredCluster {
			t.Errorf("%s: got %s in cluster %s, want %s", point, got, ids.Cluster, want)
		}
	}
}

func TestRestore_BeginsAgainAfterACrashAndKeepsOtherFiles(t *testing.T) {
	c := member(t)
	fill(t, c)
	write(t, filepath.Join(c.DataDir, "initial-restore.part", "restore.part", "snap", "db"), "half")
	write(t, filepath.Join(c.DataDir, "audit.log"), "kept")
	must(t, os.MkdirAll(config.SnapDirOf(c), 0o700))
	restore(t, c)
	if names, err := filepath.Glob(c.DataDir + "/*"); err != nil || len(names) != 2 {
		t.Errorf("the data directory holds %v, %v", names, err)
	}
}

func TestRestore_NeverReplacesData(t *testing.T) {
	c := member(t)
	fill(t, c)
	restore(t, c)
	wal := config.WalDirOf(c)
	wantError(t, tryRestore(t, c, nil), "holds a WAL")
	c.WALDir = t.TempDir()
	wantError(t, tryRestore(t, c, nil), "not empty")
	c.DataDir, c.WALDir = t.TempDir(), wal
	wantError(t, tryRestore(t, c, nil), "holds a WAL")
}

func TestRestore_AFailureLeavesNothingAndNamesTheDaemonsFlags(t *testing.T) {
	c := member(t)
	wantError(t, tryRestore(t, c, nil), "there is no continuous backup")
	key, err := age.GenerateX25519Identity()
	must(t, err)
	fill(t, c, key.Recipient())
	wantError(t, tryRestore(t, c, nil), "--initial-restore-identity-file")
	if entries, err := os.ReadDir(c.DataDir); err != nil || len(entries) > 0 {
		t.Fatalf("the data directory holds %v, %v", entries, err)
	}
	c.InitialRestore = config.InitialRestoreConfig{RestorePoint: "9", IdentityFile: filepath.Join(t.TempDir(), "key")}
	write(t, c.InitialRestore.IdentityFile, key.String())
	wantError(t, tryRestore(t, c, nil), "--initial-restore 3")
	c.InitialRestore.RestorePoint = "3"
	wantError(t, tryRestore(t, c, errors.New("a volume has arrived")), "a volume has arrived")
	restore(t, c)
}

func TestRestore_ARestorePointBeforeTheLastRestoreNeedsItsChain(t *testing.T) {
	c := member(t)
	old := fill(t, c)
	store, err := config.OpenContinuousBackup(c)
	must(t, err)
	h := backuptest.New(t, store, 2)
	h.Now = old.Now.Add(time.Hour)
	h.Origin = &continuous.Origin{Kind: continuous.Restored, At: h.Apply(nil)}
	h.Edit = func(header *continuous.Header) {
		if header.Segment != nil {
			header.Segment.End.Revision += replay.BumpStep
		} else if header.Base != nil {
			header.Base.At.Revision += replay.BumpStep
		}
	}
	h.Base()
	c.InitialRestore.RestorePoint = "2"
	wantError(t, tryRestore(t, c, nil), "from before the last restore")
	c.InitialRestore.Chain = old.Chain
	if got, _ := restore(t, c); got != "members=2 revision=2000000002 first" {
		t.Errorf("got %s, want a revision beyond the later cluster's", got)
	}
}

func TestFind_TellsABackupFromNoneAndFromNoResponse(t *testing.T) {
	c := member(t)
	if found := backupOf(t, c).Find(t.Context()); found.Command+found.Failure != "" {
		t.Fatalf("an empty directory: %+v", found)
	}
	fill(t, c)
	c.DataDir, c.InitialRestore.RestorePoint = "/my data", ""
	found := backupOf(t, c).Find(t.Context())
	want := "troupectl backup restore --url " + c.Archive.URL + " --name a --data-dir '/my data' --initial-cluster " +
		"a=http://localhost:2380 --initial-advertise-peer-urls http://localhost:2380 --initial-cluster-token etcd-cluster-r"
	if found.Backup.Index == 0 || found.Backup.Fault != "" || !strings.HasPrefix(found.Command, want) {
		t.Errorf("got %+v", found)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if found := backupOf(t, c).Find(ended); found.Command != "" || found.Failure == "" {
		t.Errorf("without an answer: %+v", found)
	}
}
