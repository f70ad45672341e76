package datafiles

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"troupe/cmd/node/internal/bootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
)

// The checks of used data directories need a running member, and are tested in package node.
func TestOpen_CreatesNothingWithoutAPlanAndKeepsTheFirstIdentity(t *testing.T) {
	cfg, seams := config.Default(), Seams{Disk: Unsynced(raftactor.OSDisk())}
	cfg.DataDir, cfg.UnsafeNoFsync = t.TempDir(), true
	noCluster := errors.New("no cluster")
	_, err := Open(&cfg, seams, func(bool) (bootstrap.Plan, error) { return bootstrap.Plan{}, noCluster })
	if made, _ := os.ReadDir(cfg.DataDir); !errors.Is(err, noCluster) || len(made) > 0 {
		t.Fatalf("made %v: %v", made, err)
	}
	for _, plan := range []bootstrap.Plan{{Member: 1, Cluster: 9}, {Member: 1, Cluster: 9}, {Member: 2, Cluster: 9}} {
		f, err := Open(&cfg, seams, func(bool) (bootstrap.Plan, error) { return plan, nil })
		if (err == nil) != (plan.Member == 1) {
			t.Fatalf("as member %v: %v", plan.Member, err)
		}
		if err != nil {
			continue
		}
		if f.Meta != (raftactor.LogMeta{Member: 1, Cluster: 9}) || f.Begun() {
			t.Errorf("opened %+v, begun: %t", f.Meta, f.Begun())
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOpenBolt_AsksWhetherTheDatabaseFitsIntoMemory(t *testing.T) {
	cfg := config.Default()
	cfg.UnsafeNoFsync = true
	asked := false
	seams := Seams{CacheBytes: func() int64 {
		asked = true
		return 1 << 30
	}}
	file, err := openBolt(&cfg, seams, filepath.Join(t.TempDir(), "snap", "db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	if !asked {
		t.Error("the database was opened without a look at the memory")
	}
}
