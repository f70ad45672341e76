package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
)

// live runs a member through one life: it becomes ready, puts keys, and stops.
func live(t *testing.T, cfg Config, puts int) {
	t.Helper()
	member, err := Assemble(cfg, Seams{Log: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := member.join(ctx); err != nil {
		t.Error(err)
	}
	for range puts {
		put := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k"), Value: []byte("v")}}
		if _, err := member.Raft.Propose(ctx, put); err != nil {
			t.Error(err)
		}
	}
	if err := member.Stop(ctx); err != nil {
		t.Error(err)
	}
}

// refused starts a member that must not start, and gives the reason.
func refused(t *testing.T, cfg Config) error {
	t.Helper()
	member, err := Assemble(cfg, Seams{Log: zerolog.Nop()})
	if err == nil {
		_ = member.Stop(context.Background())
		t.Fatal("it starts")
	}
	return err
}

// copyDir copies the files of a directory.
func copyDir(t *testing.T, from, to string) {
	t.Helper()
	if err := os.RemoveAll(to); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}

// A log that was rolled back, or has lost its newest segment, ends before the index that the database holds. What is
// missing may have been acknowledged, so the member must not go on as if it had never been.
func TestAssemble_RefusesALogThatEndsBeforeTheDatabase(t *testing.T) {
	cfg := testConfig(t)
	old := filepath.Join(t.TempDir(), "wal")
	live(t, cfg, 1)
	copyDir(t, config.WalDirOf(&cfg), old)
	live(t, cfg, 20)
	copyDir(t, old, config.WalDirOf(&cfg))
	if err := refused(t, cfg); !errors.Is(err, raftactor.ErrFileAheadOfLog) {
		t.Errorf("the reason is %v", err)
	}
}

func TestAssemble_RefusesTheDatabaseOfAnotherMember(t *testing.T) {
	mine, other := testConfig(t), testConfig(t)
	other.Name = "other"
	other.AdvertisePeerURLs = config.MustURLs("http://127.0.0.1:4711")
	other.Complete()
	live(t, mine, 1)
	live(t, other, 1)
	copyDir(t, config.SnapDirOf(&other), config.SnapDirOf(&mine))
	err := refused(t, mine)
	for _, path := range []string{config.WalDirOf(&mine), config.FilePathOf(&mine)} {
		if !strings.Contains(err.Error(), path) {
			t.Errorf("the reason does not name %s: %v", path, err)
		}
	}
}

// --initial-cluster counts for a new member only: one that was in a cluster before starts whatever it says.
func TestAssemble_ANewMemberMustBeInItsClusterAnOldOneNeedNot(t *testing.T) {
	cfg := testConfig(t)
	cfg.Name = "stranger"
	if err := refused(t, cfg); !strings.Contains(err.Error(), `couldn't find local name "stranger"`) {
		t.Errorf("the reason is %v", err)
	}
	cfg.Name = "default"
	unreadable := cfg
	unreadable.InitialCluster = "default" + "=2380"
	if err := refused(t, unreadable); !strings.Contains(err.Error(), "--initial-cluster") {
		t.Errorf("the reason is %v", err)
	}
	if made, err := os.ReadDir(config.DataDir(&cfg)); err != nil || len(made) > 0 {
		t.Errorf("members that were refused have made %v, %v", made, err)
	}
	live(t, cfg, 1)
	cfg.Name = "renamed"
	live(t, cfg, 1)
	cfg.InitialCluster = unreadable.InitialCluster
	live(t, cfg, 1)
}

// The note of what was synced counts only beside its own segments, so a copy needs the stored finding.
func TestAssemble_RefusesTheCopyOfAWALThatHasLostSyncedRecords(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	cfg.UnsafeNoFsync = false
	live(t, cfg, 1)
	older := t.TempDir()
	copyDir(t, cfg.DataDir, older)
	live(t, cfg, 3)
	const segment = "member/wal/0000000000000000-0000000000000000.wal"
	for _, name := range []string{segment, "member/snap/db"} { // the disk has lost the last writes to both
		content, err := os.ReadFile(filepath.Join(older, name))
		noError(t, errors.Join(err, os.WriteFile(filepath.Join(cfg.DataDir, name), content[:min(len(content), 1<<20)], 0)))
	}
	if err := refused(t, cfg); !errors.Is(err, raftactor.ErrLogDamaged) {
		t.Fatalf("the reason is %v", err)
	}

	copied := cfg
	copied.DataDir = t.TempDir()
	copyDir(t, cfg.DataDir, copied.DataDir)
	if err := refused(t, copied); !strings.Contains(err.Error(), "synced records are missing") {
		t.Fatalf("the reason for the copy is %v", err)
	}
	noError(t, os.Remove(filepath.Join(config.WalDirOf(&copied), raftactor.SyncPointFile)))
	live(t, copied, 1)
}
