package datafiles

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/bootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/process"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// Seams are what the files are opened with.
type Seams struct {
	Log  zerolog.Logger
	Disk raftactor.Disk
	// OpenFile replaces the database file of the operating system. It may be nil.
	OpenFile func(path string) (storeactor.File, error)
	// Inspect describes the database of a leader's snapshot.
	Inspect func(path string) (raftactor.DatabaseState, error)
	Memory  process.MemoryBudget
	// CacheBytes returns how much memory is left for the page cache. It may be nil.
	CacheBytes func() int64
	// CheckPeers can refuse an existing directory because of its other members, before anything changes. It may be nil.
	CheckPeers func(m *proto.Membership, self proto.MemberID) error
	// Evidence is that of the stored finding that the database is damaged, or "".
	Evidence string
	// DropFinding removes that finding durably, before a leader's snapshot replaces the database. It may be nil.
	DropFinding func() error
	// Found gets the findings that do not keep the files from being used. It may be nil.
	Found func(proto.Finding)
}

func (s Seams) report(kind proto.FindingKind, file, place, reason string) {
	if s.Found != nil {
		s.Found(proto.Finding{Kind: kind, File: file, Place: place, Reason: reason})
	}
}

// Files is a member's data directory, opened: the database file with what it holds, and the log with what it holds.
type Files struct {
	File      storeactor.File
	Restored  *storeactor.Restored
	Log       *raftactor.Log
	Recovered *raftactor.Recovered // nil when the log was just created
	Meta      raftactor.LogMeta
	Plan      bootstrap.Plan // zero on a restart
	SnapDir   string
	// Founded says that this start has made the WAL with its bootstrap entries, so that Begun does not mean a restart.
	Founded bool
	// duplicateWAL says that the data directory holds an unused copy of the WAL in --wal-dir.
	duplicateWAL bool
	// restoredRevision is the text of member/restored-revision once NoteRestoredRevision has run, or nil.
	restoredRevision []byte
}

// Planner finds the identity and the cluster of a member that has no history. empty says that it has no data either,
// unlike one whose database was restored without a WAL.
type Planner func(empty bool) (bootstrap.Plan, error)

// Open opens or makes the data directory. The database file comes first: its lock is what keeps a second process
// out, and a crash between the two leaves an empty file without a log, which is a fresh start again.
func Open(cfg *config.Config, seams Seams, plan Planner) (*Files, error) {
	if err := checkCluster(cfg, seams, plan); err != nil {
		return nil, err
	}
	if seams.OpenFile == nil {
		if err := checkLoneWAL(cfg, seams.Log); err != nil {
			return nil, err
		}
	}
	f := &Files{SnapDir: config.SnapDirOf(cfg)}
	if err := seams.Disk.MakeDir(f.SnapDir); err != nil {
		return nil, fmt.Errorf("data directory %s: %w", config.DataDir(cfg), err)
	}
	if err := f.openBoth(cfg, seams, plan); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// checkCluster refuses a new member that cannot find its cluster, before anything is made for it. Where there is a log
// already --initial-cluster does not count, whatever it says; where there is a database only, something else is wrong.
func checkCluster(cfg *config.Config, seams Seams, plan Planner) error {
	exists, err := raftactor.LogExists(seams.Disk, config.WalDirOf(cfg))
	if err != nil || exists {
		return err
	}
	if _, err := os.Stat(config.FilePathOf(cfg)); err == nil || proto.IsIOFailure(err) {
		return err
	}
	_, err = plan(true)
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

func (f *Files) openBoth(cfg *config.Config, seams Seams, plan Planner) error {
	if cause := f.openDatabase(cfg, seams); cause != nil {
		if err := f.abandonDatabase(cfg, seams, cause); err != nil {
			return err
		}
	}
	exists, err := raftactor.LogExists(seams.Disk, config.WalDirOf(cfg))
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
		return describeLogError(err, config.WalDirOf(cfg))
	}
	f.recordSyncs(cfg, seams)
	if err := forgetInitialMemberID(cfg, seams.Disk); err != nil {
		return err
	}
	f.logOpened(cfg, seams.Log)
	f.Restored.Membership.ClusterID = f.Meta.Cluster
	return f.correctConfStates(seams)
}

func (f *Files) openDatabase(cfg *config.Config, seams Seams) error {
	open := seams.OpenFile
	if open == nil {
		open = func(path string) (storeactor.File, error) { return openBolt(cfg, seams, path) }
	}
	file, err := open(config.FilePathOf(cfg))
	if err != nil {
		return err
	}
	f.File = file
	cacheBytes := config.ValueCacheBytes(cfg)
	if seams.Memory.ValueCache > 0 {
		cacheBytes = min(cacheBytes, seams.Memory.ValueCache)
	}
	f.Restored, err = storeactor.Restore(f.File, cacheBytes)
	return err
}

// openLog opens an existing WAL and brings the database up to its start.
func (f *Files) openLog(cfg *config.Config, seams Seams, plan Planner) error {
	var err error
	f.Log, f.Recovered, err = raftactor.OpenLog(seams.Disk, config.WalDirOf(cfg), f.Restored.Index,
		seams.Memory.Raft(),
		func(wal *raftactor.Recovered) error { return f.checkWAL(cfg, seams, wal) })
	if err != nil {
		return f.noteReplaceable(err)
	}
	if f.duplicateWAL {
		if err := removeDuplicateWAL(dirOf(cfg, seams.Disk)); err != nil {
			seams.Log.Warn().Err(err).Msg("could not delete the unused WAL in the data directory")
		}
	}
	f.Meta = f.Recovered.Meta
	if noted := f.Recovered.OriginalLast; noted > 0 {
		seams.Log.Warn().Str("directory", config.WalDirOf(cfg)).Uint64("last-index", uint64(f.Recovered.Last())).
			Uint64("noted-index", uint64(noted)).Msg("the WAL ends before the index in " + raftactor.SyncPointFile +
			", which was written for other files; starting from it as from a copy")
	} else if f.Recovered.Repaired {
		seams.Log.Warn().Str("directory", config.WalDirOf(cfg)).
			Msg("the end of the log was torn by a crash and has been cut off; nothing acknowledged was in it")
	}
	for _, damage := range f.Recovered.Harmless {
		seams.report(proto.SegmentDamaged, damage.File, fmt.Sprint("byte ", damage.Offset), fmt.Sprintf("ignored a "+
			"damaged WAL segment that holds nothing that this member needs; check the disk. At offset %d: %s",
			damage.Offset, damage.Reason))
	}
	if err := f.finishInstall(cfg, seams); err != nil {
		return err
	}
	if f.Restored.Term == 0 {
		f.Restored.Term = f.Recovered.TermAt(f.Restored.Index) // etcd 3.4 stores no term in the database
	}
	if f.Begun() {
		return nil
	}
	// The first start ended before anything was written. A joiner has its ids, and the leader will find it.
	if f.Plan.Joining = cfg.InitialClusterState != "new"; f.Plan.Joining {
		return nil
	}
	f.Plan, err = plan(f.Restored.Index == 0)
	if err == nil && (f.Plan.Member != f.Meta.Member || f.Plan.Cluster != f.Meta.Cluster) {
		err = fmt.Errorf("the log belongs to member %v of cluster %v, which --initial-cluster %q does not name",
			f.Meta.Member, f.Meta.Cluster, cfg.InitialCluster)
	}
	return fatal.Unmark(err) // with a WAL, etcd does not look at the initial cluster
}

// logOpened writes what a start goes by: how far the file and the log are, and so how much is applied again.
func (f *Files) logOpened(cfg *config.Config, log zerolog.Logger) {
	r := f.Recovered
	if r == nil || f.Founded {
		log.Info().Str("data-dir", config.DataDir(cfg)).Stringer("local-member-id", f.Meta.Member).
			Stringer("cluster-id", f.Meta.Cluster).Msg("made a new data directory")
		return
	}
	commit := r.HardState.GetCommit()
	log.Info().Str("data-dir", config.DataDir(cfg)).Stringer("local-member-id", f.Meta.Member).
		Stringer("cluster-id", f.Meta.Cluster).Uint64("applied-index", uint64(f.Restored.Index)).
		Uint64("commit-index", commit).Uint64("entries-to-apply", commit-min(commit, uint64(f.Restored.Index))).
		Uint64("snapshot-index", uint64(r.Start.Index)).Int64("db-size-bytes", f.Restored.Sizes.Total).
		Int("leases", len(f.Restored.Leases)).Msg("opened the data directory")
}

// Begun reports whether the log holds a cluster already, so that --initial-cluster does not count any more.
func (f *Files) Begun() bool {
	r := f.Recovered
	return r != nil && (r.Start.Index > 0 || r.HardState.GetTerm() > 0)
}

func (f *Files) createLog(cfg *config.Config, seams Seams, plan Planner) error {
	if f.Restored.Index > 0 {
		return markMissingWAL(cfg, f.missingWAL(cfg, seams), plan)
	}
	var err error
	if f.Plan, err = plan(true); err != nil {
		return err
	}
	if err := dirOf(cfg, seams.Disk).LostBoth(); err != nil && !f.Plan.Joining { // a leader has what a joiner has lost
		return err
	}
	f.Meta = raftactor.LogMeta{Member: f.Plan.Member, Cluster: f.Plan.Cluster}
	switch {
	case f.Meta.Member == 0:
		return fmt.Errorf("%s changed while this member was starting; start it again", config.DataDir(cfg))
	case cfg.InitialClusterState == config.StateAuto && !f.Plan.Joining:
		if err := raftactor.CreateBootstrappedLog(seams.Disk, config.WalDirOf(cfg), f.Meta, f.Plan.Members); err != nil {
			return err
		}
		f.Founded = true
		return f.openLog(cfg, seams, plan)
	}
	f.Log, err = raftactor.CreateLog(seams.Disk, config.WalDirOf(cfg), f.Meta)
	return err
}

// Close gives everything back that was opened and has no other owner yet.
func (f *Files) Close() error {
	var logErr error
	if f.Log != nil {
		logErr = f.Log.Close()
	}
	return errors.Join(logErr, f.closeDatabase())
}

func (f *Files) closeDatabase() error {
	if f.File == nil {
		return nil
	}
	if f.Restored != nil && f.Restored.View != nil {
		f.Restored.View.Release()
	}
	file := f.File
	f.File, f.Restored = nil, nil
	return file.Close()
}

// openBolt opens the database file of the operating system.
func openBolt(cfg *config.Config, s Seams, path string) (storeactor.File, error) {
	if err := config.EnsureDir(filepath.Dir(path)); err != nil {
		return nil, err
	}
	file, err := storeactor.OpenBoltFile(path, storeactor.BoltOptions{
		QuotaBytes:    cfg.QuotaBytes,
		NoSync:        cfg.UnsafeNoFsync,
		ArrayFreelist: cfg.FreelistType == config.FreelistArray,
		Locked:        cfg.MemoryLock,
		CacheBytes:    s.CacheBytes,
		Evidence:      s.Evidence,
	})
	switch {
	case err != nil && cfg.MemoryLock && strings.Contains(err.Error(), "mlock"):
		return nil, fmt.Errorf("%w (with --memory-mlock, which needs CAP_IPC_LOCK or a limit of locked memory, "+
			"ulimit -l, above the file's size)", err)
	case err != nil:
		return nil, err
	}
	if storeactor.ChecksumsMissing(file) {
		s.report(proto.ChecksumsMissing, path, "", "found no valid checksums in the database, and computed new ones. That "+
			"is expected after etcd, one of its tools or troupe 0.4 has written to it, but a value that had changed on the "+
			"disk by then cannot be noticed. In a cluster, `troupectl doctor` compares the members")
	}
	if err := removeLeftovers(filepath.Dir(path), s); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
