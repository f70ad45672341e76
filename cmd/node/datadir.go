package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/bootstrap"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// files is a member's data directory, opened: the database file with what it holds, and the log with what it holds.
type files struct {
	file      storeactor.File
	restored  *storeactor.Restored
	log       *raftactor.Log
	recovered *raftactor.Recovered // nil when the log was just created
	meta      raftactor.LogMeta
	plan      bootstrap.Plan // zero on a restart
	snapDir   string
	// duplicateWAL says that the data directory holds an unused copy of the WAL in --wal-dir.
	duplicateWAL bool
}

// Paths inside a data directory; they are etcd's.
func snapDirOf(c *Config) string { return filepath.Join(c.dataDir(), "member", "snap") }
func filePathOf(c *Config) string {
	return filepath.Join(snapDirOf(c), "db")
}
func walDirOf(c *Config) string {
	if c.WALDir != "" {
		return filepath.Clean(c.WALDir)
	}
	return filepath.Join(c.dataDir(), "member", "wal")
}

// planner finds the identity and the cluster of a member that has no history.
type planner func() (bootstrap.Plan, error)

// openFiles opens or makes the data directory. The database file comes first: its lock is what keeps a second process
// out, and a crash between the two leaves an empty file without a log, which is a fresh start again.
func openFiles(cfg *Config, seams Seams, plan planner) (*files, error) {
	plan = sync.OnceValues(plan)
	if err := checkCluster(cfg, seams, plan); err != nil {
		return nil, err
	}
	if seams.realDatabase {
		if err := checkLoneWAL(cfg, seams.Log); err != nil {
			return nil, err
		}
	}
	f := &files{snapDir: snapDirOf(cfg)}
	if err := seams.Disk.MakeDir(f.snapDir); err != nil {
		return nil, fmt.Errorf("data directory %s: %w", cfg.dataDir(), err)
	}
	if err := f.openBoth(cfg, seams, plan); err != nil {
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

// checkCluster refuses a new member that cannot find its cluster, before anything is made for it. Where there is a log
// already --initial-cluster does not count, whatever it says; where there is a database only, something else is wrong.
func checkCluster(cfg *Config, seams Seams, plan planner) error {
	exists, err := raftactor.LogExists(seams.Disk, walDirOf(cfg))
	if err != nil || exists {
		return err
	}
	if _, err := os.Stat(filePathOf(cfg)); err == nil {
		return nil
	}
	_, err = plan()
	return err
}

// removeLeftovers deletes what a crash has left beside the database file. Only the holder of the file's lock may.
func removeLeftovers(dir string, seams Seams) error {
	removed, err := storeactor.RemoveLeftovers(dir)
	for _, name := range removed {
		seams.Log.Info().Str("directory", dir).Str("file", name).Msg("removed a file that a crash had left half written")
	}
	if err != nil {
		return fmt.Errorf("clean up %s: %w", dir, err)
	}
	return nil
}

func (f *files) openBoth(cfg *Config, seams Seams, plan planner) error {
	if err := f.openDatabase(cfg, seams); err != nil {
		return err
	}
	exists, err := raftactor.LogExists(seams.Disk, walDirOf(cfg))
	if err == nil && !exists {
		exists, err = f.supplyRestoredWAL(cfg, seams, plan)
	}
	if err != nil {
		return err
	}
	if exists {
		err = f.openLog(cfg, seams, plan)
	} else {
		err = f.createLog(cfg, seams, plan)
	}
	if err != nil {
		return describeLogError(err, walDirOf(cfg))
	}
	f.logOpened(cfg, seams.Log)
	f.restored.Membership.ClusterID = f.meta.Cluster
	if err := f.correctConfStates(seams); err != nil {
		return err
	}
	if cfg.ForceNewCluster && f.begun() {
		return f.forceAlone(seams.Log)
	}
	return nil
}

func (f *files) openDatabase(cfg *Config, seams Seams) error {
	file, err := seams.OpenFile(filePathOf(cfg))
	if err != nil {
		return err
	}
	f.file = file
	f.restored, err = storeactor.Restore(f.file, cfg.memory.ValueCache)
	return err
}

// openLog opens an existing WAL and brings the database up to its start.
func (f *files) openLog(cfg *Config, seams Seams, plan planner) error {
	var err error
	f.log, f.recovered, err = raftactor.OpenLogWithin(seams.Disk, walDirOf(cfg), f.restored.Index, cfg.memory.Raft(),
		func(wal *raftactor.Recovered) error { return f.checkWAL(cfg, seams, wal) })
	if err != nil {
		return f.noteReplaceable(err)
	}
	if f.duplicateWAL {
		if err := removeDuplicateWAL(dirOf(cfg, seams.Disk)); err != nil {
			seams.Log.Warn().Err(err).Msg("could not delete the unused WAL in the data directory")
		}
	}
	f.meta = f.recovered.Meta
	if f.recovered.Repaired {
		seams.Log.Warn().Str("directory", walDirOf(cfg)).
			Msg("the end of the log was torn by a crash and has been cut off; nothing acknowledged was in it")
	}
	if err := f.finishInstall(cfg, seams); err != nil {
		return err
	}
	if f.begun() {
		return nil
	}
	// The first start ended before anything was written. A joiner has its ids, and the leader will find it.
	if f.plan.Joining = cfg.InitialClusterState == "existing"; f.plan.Joining {
		return nil
	}
	if f.plan, err = plan(); err == nil && (f.plan.Member != f.meta.Member || f.plan.Cluster != f.meta.Cluster) {
		err = fmt.Errorf("the log belongs to member %v of cluster %v, which --initial-cluster %q does not name",
			f.meta.Member, f.meta.Cluster, cfg.InitialCluster)
	}
	return fatal.Unmark(err) // with a WAL, etcd does not look at the initial cluster
}

// logOpened writes what a start goes by: how far the file and the log are, and so how much is applied again.
func (f *files) logOpened(cfg *Config, log zerolog.Logger) {
	r := f.recovered
	if r == nil {
		log.Info().Str("data-dir", cfg.dataDir()).Stringer("local-member-id", f.meta.Member).
			Stringer("cluster-id", f.meta.Cluster).Msg("made a new data directory")
		return
	}
	commit := r.HardState.GetCommit()
	log.Info().Str("data-dir", cfg.dataDir()).Stringer("local-member-id", f.meta.Member).
		Stringer("cluster-id", f.meta.Cluster).Uint64("applied-index", uint64(f.restored.Index)).
		Uint64("commit-index", commit).Uint64("entries-to-apply", commit-min(commit, uint64(f.restored.Index))).
		Uint64("snapshot-index", uint64(r.Start.Index)).Int64("db-size-bytes", f.restored.Sizes.Total).
		Int("leases", len(f.restored.Leases)).Msg("opened the data directory")
}

// forceAlone is --force-new-cluster.
func (f *files) forceAlone(log zerolog.Logger) error {
	last := f.recovered.Last()
	removed, err := raftactor.ForceAlone(f.log, f.recovered, f.restored.Index, f.restored.Membership)
	if err != nil {
		return fmt.Errorf("--force-new-cluster: %w", err)
	}
	if len(removed) > 0 {
		names := make([]string, len(removed))
		for i, id := range removed {
			names[i] = f.restored.Membership.NameOf(id)
		}
		log.Warn().Stringers("removed", stringers(removed)).Strs("removed-names", names).
			Stringer("local-member-id", f.meta.Member).
			Uint64("dropped-entries", uint64(last)+uint64(len(removed))-uint64(f.recovered.Last())).
			Msg("--force-new-cluster: the other members are removed without their consent; never start them again on " +
				"their data, and leave the flag out from now on")
	}
	return nil
}

func stringers[T fmt.Stringer](values []T) []fmt.Stringer {
	out := make([]fmt.Stringer, len(values))
	for i := range values {
		out[i] = values[i]
	}
	return out
}

// begun reports whether the log holds a cluster already, so that --initial-cluster does not count any more.
func (f *files) begun() bool {
	r := f.recovered
	return r != nil && (r.Start.Index > 0 || r.HardState.GetTerm() > 0)
}

func (f *files) createLog(cfg *Config, seams Seams, plan planner) error {
	if f.restored.Index > 0 {
		return cfg.markMissingWAL(f.missingWAL(cfg, seams), plan)
	}
	var err error
	if f.plan, err = plan(); err != nil {
		return err
	}
	f.meta = raftactor.LogMeta{Member: f.plan.Member, Cluster: f.plan.Cluster}
	f.log, err = raftactor.CreateLog(seams.Disk, walDirOf(cfg), f.meta)
	return err
}

// describeLogError says what to do about a log that cannot be opened.
func describeLogError(err error, dir string) error {
	if errors.Is(err, disk.ErrLocked) {
		err = fmt.Errorf("%w (is another member running on %s?)", err, dir)
	}
	return markWAL(err)
}

// close gives everything back that was opened and has no other owner yet.
func (f *files) close() error {
	var logErr error
	if f.log != nil {
		logErr = f.log.Close()
	}
	return errors.Join(logErr, f.closeDatabase())
}

func (f *files) closeDatabase() error {
	if f.file == nil {
		return nil
	}
	if f.restored != nil && f.restored.View != nil {
		f.restored.View.Release()
	}
	file := f.file
	f.file, f.restored = nil, nil
	return file.Close()
}
