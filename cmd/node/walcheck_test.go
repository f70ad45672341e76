package node

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/raftactor/waltest"
	"troupe/storeactor"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ownVolume returns a configuration whose --wal-dir looks like a mount point: it holds leftovers and, being a
// symbolic link, must not be replaced.
func ownVolume(t *testing.T) Config {
	t.Helper()
	cfg, volume := testConfig(t), t.TempDir()
	link := filepath.Join(t.TempDir(), "wal")
	noError(t, os.Mkdir(filepath.Join(volume, "lost+found"), 0o700))
	noError(t, os.WriteFile(filepath.Join(volume, "old.wal.broken"), nil, 0o600))
	noError(t, os.Symlink(volume, link))
	cfg.WALDir = link + "/"
	return cfg
}

// backupOf returns a copy of the database of a stopped member.
func backupOf(t *testing.T, cfg Config) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "copy")
	copyDir(t, config.SnapDirOf(&cfg), dir)
	return filepath.Join(dir, "db")
}

// restoreInto replaces the data directory. An empty walDir puts the new WAL inside it.
func restoreInto(t *testing.T, cfg Config, backup, walDir string) {
	t.Helper()
	noError(t, os.RemoveAll(cfg.DataDir))
	_, err := snapshotfile.Restore(t.Context(), backup, snapshotfile.RestoreOptions{
		Name: cfg.Name, InitialCluster: cfg.InitialCluster, PeerURLs: URLStrings(cfg.AdvertisePeerURLs)[0],
		Token: cfg.InitialClusterToken, DataDir: cfg.DataDir, WALDir: walDir, SkipHashCheck: true,
	}, nil)
	noError(t, err)
}

func removeSegments(t *testing.T, dir string) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	noError(t, err)
	for _, segment := range segments {
		noError(t, os.Remove(segment))
	}
}

func describeFiles(t *testing.T, cfg Config) string {
	t.Helper()
	var text strings.Builder
	for _, dir := range []string{cfg.DataDir, config.WalDirOf(&cfg) + "/"} {
		noError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			if err == nil {
				_, err = fmt.Fprintln(&text, path, info.Size(), info.ModTime())
			}
			return err
		}))
	}
	return text.String()
}

func wantRefusal(t *testing.T, cfg Config, text string) {
	t.Helper()
	before := describeFiles(t, cfg)
	if err := refused(t, cfg); !strings.Contains(err.Error(), text) {
		t.Errorf("want %q in: %v", text, err)
	}
	if after := describeFiles(t, cfg); after != before {
		t.Errorf("the refused start changed the files from\n%s\nto\n%s", before, after)
	}
}

// wantPuts runs the member once and requires that its store has seen that many puts.
func wantPuts(t *testing.T, cfg Config, puts proto.Revision) {
	t.Helper()
	live(t, cfg, 0)
	db, err := storeactor.InspectDatabase(config.FilePathOf(&cfg), "")
	noError(t, err)
	if db.Revision != puts+1 {
		t.Errorf("revision %d, want %d", db.Revision, puts+1)
	}
}

func TestAssemble_RefusesTheWALFromBeforeARestore(t *testing.T) {
	t.Parallel()
	for _, snapshotCount := range []uint64{2, 10000} {
		cfg := ownVolume(t)
		cfg.SnapshotCount = snapshotCount
		live(t, cfg, 2)
		backup := backupOf(t, cfg)
		// In the second round the old WAL is itself from a restore, and begins exactly as the new one.
		for range 2 {
			live(t, cfg, 5)
			live(t, cfg, 5)
			restoreInto(t, cfg, backup, "")
			wantRefusal(t, cfg, "remove the *.wal files from "+config.WalDirOf(&cfg))
			removeSegments(t, cfg.WALDir)
			wantPuts(t, cfg, 2)
		}
		if info, err := os.Lstat(config.WalDirOf(&cfg)); err != nil || info.Mode().Type() != fs.ModeSymlink {
			t.Errorf("--wal-dir was replaced: %v, %v", info, err)
		}
	}
}

func TestAssemble_ARestoredWALElsewhere(t *testing.T) {
	t.Parallel()
	cfg := ownVolume(t)
	live(t, cfg, 2)
	backup := backupOf(t, cfg)
	live(t, cfg, 10)
	restoreInto(t, cfg, backup, filepath.Join(t.TempDir(), "elsewhere"))
	wantRefusal(t, cfg, "begins with an empty cluster")
	removeSegments(t, cfg.WALDir)
	otherToken := cfg
	otherToken.InitialClusterToken = "other"
	wantRefusal(t, otherToken, "that the restore was given")
	wantPuts(t, cfg, 2)
}

func TestAssemble_RefusesAnOldWALAfterARunWithoutIt(t *testing.T) {
	t.Parallel()
	cfg := ownVolume(t)
	live(t, cfg, 20)
	restoreInto(t, cfg, backupOf(t, cfg), "")
	inside := cfg
	inside.WALDir = ""
	live(t, inside, 1)
	wantRefusal(t, cfg, "move those from "+config.WalDirOf(&inside))
	removeSegments(t, cfg.WALDir)
	wantRefusal(t, cfg, "move the *.wal files from "+config.WalDirOf(&inside))
}

func TestAssemble_AcceptsTheOriginalOfACopiedWAL(t *testing.T) {
	t.Parallel()
	for _, runsFirst := range []bool{false, true} {
		cfg := testConfig(t)
		live(t, cfg, 2)
		restoreInto(t, cfg, backupOf(t, cfg), "")
		if runsFirst {
			live(t, cfg, 0)
		}
		original := config.WalDirOf(&cfg)
		cfg.WALDir = filepath.Join(t.TempDir(), "wal")
		copyDir(t, original, cfg.WALDir)
		live(t, cfg, 1)
		wantPuts(t, cfg, 3)
	}
}

func TestAssemble_AWALWithoutADatabase(t *testing.T) {
	t.Parallel()
	cfg := ownVolume(t)
	live(t, cfg, 3)
	noError(t, os.RemoveAll(filepath.Join(cfg.DataDir, "member")))
	wantPuts(t, cfg, 3)

	removeSegments(t, cfg.WALDir)
	wantRefusal(t, cfg, "is missing or empty")
	restoreInto(t, cfg, backupOf(t, cfg), cfg.WALDir)
	wantPuts(t, cfg, 3)
	noError(t, os.RemoveAll(filepath.Join(cfg.DataDir, "member")))
	wantRefusal(t, cfg, "remove the *.wal files from "+config.WalDirOf(&cfg))
}

func TestAssemble_RefusesTheWALOfAPeer(t *testing.T) {
	t.Parallel()
	a, b := ownVolume(t), ownVolume(t)
	live(t, a, 1)
	backup := backupOf(t, a)
	removeSegments(t, a.WALDir)
	a.Name, a.AdvertisePeerURLs = "a", config.MustURLs("http://127.0.0.1:1")
	b.Name, b.AdvertisePeerURLs = "b", config.MustURLs("http://127.0.0.1:2")
	for _, cfg := range []*Config{&a, &b} {
		cfg.InitialCluster = "a=http://127.0.0.1:1,b=http://127.0.0.1:2"
		restoreInto(t, *cfg, backup, cfg.WALDir)
	}
	a.WALDir = b.WALDir
	wantRefusal(t, a, `("b")`)
}

// The member is not given time to elect itself or to apply anything: the correction must not depend on that.
func TestOpenFiles_CorrectsTheRecordedVoters(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	live(t, cfg, 1)
	restoreInto(t, cfg, backupOf(t, cfg), "")
	live(t, cfg, 1)
	log, wal, err := raftactor.OpenLog(disk.OS(), config.WalDirOf(&cfg), 0, raftactor.Memory{}, nil)
	noError(t, err)
	wal.Start.ConfState = &raftpb.ConfState{Voters: []uint64{7}}
	noError(t, log.AppendSnapshot(wal.Start))
	noError(t, log.Close())
	seams := Seams{Log: zerolog.Nop()}.withDefaults(&cfg)
	f := &datafiles.Files{}
	f.File, err = storeactor.OpenBoltFile(config.FilePathOf(&cfg), storeactor.BoltOptions{})
	noError(t, err)
	f.Restored, err = storeactor.Restore(f.File, 0)
	noError(t, err)
	noError(t, f.Restored.Put(f.File, raftactor.ConfStateRecord(&proto.Membership{Members: []proto.Member{{ID: 7}}})))
	noError(t, f.Close())

	f, err = datafiles.Open(&cfg, seams.files(), nil) // a directory with a WAL needs no plan
	noError(t, err)
	noError(t, f.Close())
	wal, err = raftactor.InspectLog(disk.OS(), config.WalDirOf(&cfg), 0)
	noError(t, err)
	file, err := waltest.NewestSnapFile(disk.OS(), config.SnapDirOf(&cfg))
	noError(t, err)
	db, err := storeactor.InspectDatabase(config.FilePathOf(&cfg), "")
	noError(t, err)
	for name, got := range map[string]*raftpb.ConfState{
		"WAL": wal.Start.ConfState, ".snap file": file.GetMetadata().GetConfState(), "database": db.ConfState,
	} {
		if !raftactor.SameMembers(got, raftactor.ConfStateOf(db.Membership)) {
			t.Errorf("the %s names %v", name, got)
		}
	}
	wantPuts(t, cfg, 2)
}
