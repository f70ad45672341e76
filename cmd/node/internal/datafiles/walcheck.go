package datafiles

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/walmatch"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/proto/urltext"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

const replaceAdvice = "if the other members have a quorum, remove this member and add it again with both directories " +
	"empty; otherwise continue from one of them or restore a backup, as in docs/members.md"

func dirOf(cfg *config.Config, d raftactor.Disk) walmatch.Dir {
	return walmatch.Dir{Disk: d, Data: config.DataDir(cfg), WAL: cfg.WALDir}
}

// checkLoneWAL checks a WAL whose database file is missing, before an empty database is created. As in etcd, the member
// may start if the WAL holds all entries since the bootstrap, and the database is then rebuilt from the WAL. It may
// also start if a leader's snapshot is about to be installed. Otherwise checkLoneWAL returns an error.
func checkLoneWAL(cfg *config.Config, log zerolog.Logger) error {
	if _, err := os.Lstat(config.FilePathOf(cfg)); proto.IsIOFailure(err) {
		return err
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	wal, err := raftactor.InspectLog(disk.ReadOnly(), config.WalDirOf(cfg), math.MaxUint64)
	if errors.Is(err, raftactor.ErrLogMissing) {
		return nil
	}
	if err != nil {
		return describeLogError(err, config.WalDirOf(cfg))
	}
	empty := raftactor.DatabaseState{Membership: &proto.Membership{}}
	if installing, err := dirOf(cfg, disk.ReadOnly()).Installing(wal, empty); installing || err != nil {
		return err
	}
	advice := fmt.Sprintf("to start as a new member, remove the *.wal files from %s", config.WalDirOf(cfg))
	err = dirOf(cfg, disk.ReadOnly()).MatchBoth(wal, nil, empty)
	if IsDamage(err) {
		return fmt.Errorf("the database %s is missing: %w", config.FilePathOf(cfg), err)
	}
	if err != nil {
		return fmt.Errorf("the database %s is missing, but %s holds the WAL of member %s: %w. Check --data-dir and that "+
			"its volume is mounted; %s. If the database is lost: %s", config.FilePathOf(cfg), config.WalDirOf(cfg),
			wal.Meta.Member, err,
			advice, replaceAdvice)
	}
	log.Warn().Str("wal-dir", config.WalDirOf(cfg)).Stringer("local-member-id", wal.Meta.Member).
		Str("hint", advice+", and the data directory").Msg("the database is missing; rebuilding it from the WAL")
	return nil
}

// checkWAL refuses a WAL that does not belong to the database or to this member. It accepts any database that a
// leader's snapshot is about to replace.
func (f *Files) checkWAL(cfg *config.Config, seams Seams, wal *raftactor.Recovered) error {
	dir, db := dirOf(cfg, seams.Disk), f.database()
	if installing, err := dir.Installing(wal, db); installing || err != nil {
		return err
	}
	second, err := dir.LookUpSecondWAL(db)
	if err == nil {
		err = dir.Check(wal, second, db)
	}
	if err == nil {
		err = f.checkRestoredRevision(cfg, seams, wal)
	}
	if proto.IsIOFailure(err) {
		return err
	}
	if err == nil || errors.Is(err, raftactor.ErrOldEtcd) {
		f.duplicateWAL = second != nil && walmatch.Unused(second) && walmatch.Unused(wal) && second.Meta == wal.Meta
		if err == nil && seams.CheckPeers != nil && !cfg.ForceNewCluster {
			err = seams.CheckPeers(db.Membership, wal.Meta.Member)
		}
		if err != nil {
			return fmt.Errorf("data directory %s: %w", config.DataDir(cfg), err)
		}
		return checkIdentity(cfg, wal.Meta.Member, db.Membership)
	}
	if IsDamage(err) {
		return fmt.Errorf("the WAL in %s or the database %s has lost data: %w", config.WalDirOf(cfg),
			config.FilePathOf(cfg), err)
	}
	advice := "Check --data-dir and --wal-dir, and bring the right files back. If they are lost: " + replaceAdvice +
		", or save what is left with `" + dir.SalvageCommand() + "`"
	switch {
	case walmatch.JustRestored(db):
		advice = fmt.Sprintf("The WAL is not the one that the restore wrote. If other members still hold the cluster's "+
			"data, do not start from the backup: remove this member and add it again with both directories empty. If all "+
			"members were restored from it, remove the *.wal files from %s. %s", config.WalDirOf(cfg), config.WithoutQuorum)
	case second != nil:
		advice = fmt.Sprintf("Remove %s and the *.wal files from %s, and move those from %s there",
			raftactor.SyncPointFile, config.WalDirOf(cfg), dir.DefaultWAL())
	}
	return fmt.Errorf("the WAL in %s and the database %s do not belong together: %w. %s", config.WalDirOf(cfg),
		config.FilePathOf(cfg), err, advice)
}

// checkIdentity returns an error if --wal-dir holds the WAL of another member of the same cluster. If m2 started on
// m1's WAL, for example, two processes would vote as m1.
//
// The check fails only if both the name and the peer URLs in the flags match a member other than the WAL's owner. One
// of the two is not proof enough, because an operator may change a member's name or its URLs. The check is skipped with
// --force-new-cluster.
func checkIdentity(cfg *config.Config, id proto.MemberID, m *proto.Membership) error {
	owner := m.Member(id)
	if cfg.WALDir == "" || cfg.ForceNewCluster || owner == nil || owner.Name == cfg.Name {
		return nil
	}
	urls := slices.Sorted(slices.Values(config.URLStrings(cfg.AdvertisePeerURLs)))
	for _, other := range m.Members {
		if other.Name == cfg.Name && slices.Equal(urls, slices.Sorted(slices.Values(urltext.PlainAll(other.PeerURLs)))) {
			return fmt.Errorf("the WAL in %s belongs to member %s (%q), but --name and --initial-advertise-peer-urls are "+
				"those of member %s: pass this member's own --wal-dir. If its WAL is lost: %s", config.WalDirOf(cfg), id,
				owner.Name,
				other.ID, replaceAdvice)
		}
	}
	return nil
}

// supplyRestoredWAL creates the WAL for a freshly restored database that has none, and reports whether it has done so.
// This is needed if the member has --wal-dir but the restore was run without that flag. It returns false if the
// database has been used since the restore, or if the member's ID cannot be determined with certainty.
func (f *Files) supplyRestoredWAL(cfg *config.Config, seams Seams, plan Planner) (bool, error) {
	dir, db := dirOf(cfg, seams.Disk), f.database()
	if !walmatch.JustRestored(db) {
		return false, nil
	}
	meta := raftactor.LogMeta{Cluster: raftactor.NewClusterID(db.Membership.Members)}
	second, err := dir.LookUpSecondWAL(db)
	if err != nil {
		return false, err
	}
	if second != nil {
		if !walmatch.Unused(second) {
			return false, nil
		}
		meta = second.Meta
		// In auto mode, member IDs are random and cannot be derived from the flags.
	} else if cfg.InitialClusterState == config.StateAuto {
		return false, nil
	} else {
		// plan fails if a peer reports that this member has run before.
		p, err := plan(false)
		if err != nil || p.Joining || p.Cluster != meta.Cluster {
			return false, err
		}
		meta.Member = p.Member
	}
	if _, _, err := raftactor.CreateRestoredLog(seams.Disk, config.WalDirOf(cfg), f.SnapDir, meta,
		db.Membership.Members); err != nil {
		return false, fmt.Errorf("create the WAL of the restored database: %w", err)
	}
	seams.Log.Info().Str("wal-dir", config.WalDirOf(cfg)).Msg("created the WAL of the restored database")
	return true, nil
}

// removeDuplicateWAL deletes the unused WAL that a restore wrote into the data directory, once --wal-dir holds an
// identical WAL. Otherwise, after a crash before the database's first commit, the unused WAL would make the WAL in
// --wal-dir look like a leftover from before the restore.
func removeDuplicateWAL(dir walmatch.Dir) error {
	names, err := dir.Disk.List(dir.DefaultWAL())
	for _, name := range names {
		if filepath.Ext(name) == ".wal" {
			err = errors.Join(err, dir.Disk.Remove(filepath.Join(dir.DefaultWAL(), name)))
		}
	}
	if err != nil {
		return err
	}
	return dir.Disk.SyncDir(dir.DefaultWAL(), disk.OpenDir)
}

// missingWAL returns the error, with advice, for a database that has applied entries but whose WAL is missing.
func (f *Files) missingWAL(cfg *config.Config, seams Seams) error {
	dir, db := dirOf(cfg, seams.Disk), f.database()
	if err := dir.LostWAL(db); err != nil {
		return err
	}
	// The salvage command in the advice accepts a missing WAL directory only if it names that directory explicitly.
	dir.WAL = dir.WALDir()
	advice := "check --wal-dir and that its volume is mounted, or bring the log back, or "
	switch {
	case dir.SecondWAL(db) != nil:
		advice = fmt.Sprintf("move the *.wal files from %s there, and delete its %s", dir.DefaultWAL(),
			raftactor.SyncPointFile)
	case walmatch.JustRestored(db):
		advice = "pass the --wal-dir, or the --initial-cluster and --initial-cluster-token, that the restore was given"
	case len(db.Membership.Members) > 1:
		advice += "run `troupectl member remove ID` for this member, delete its data directory, run `troupectl " +
			"member add NAME --learner --peer-urls=URLS`, start it with --initial-cluster-state=existing, and promote it. " +
			config.WithoutQuorum
	default:
		advice += "restore from a snapshot, or save the database with `" + dir.SalvageCommand() + "`"
	}
	return fmt.Errorf("the log directory %s is missing or empty, but the database %s holds index %d: %s",
		config.WalDirOf(cfg), config.FilePathOf(cfg), db.Index, advice)
}
