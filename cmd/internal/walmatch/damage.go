package walmatch

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"troupe/cmd/internal/findings"
	"troupe/cmd/internal/shellword"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// lostError wraps a reason to refuse a member's files for which the only explanation is that data has been lost.
type lostError struct{ error }

func (e lostError) Unwrap() error { return e.error }

// IsDamage reports whether err confirms that a member's files are damaged. It is false if a flag, a mount, a lock,
// a permission, a full disk or an old format can explain the error.
func IsDamage(err error) bool {
	var lost lostError
	return errors.As(err, &lost) || errors.Is(err, raftactor.ErrLogDamaged) || errors.Is(err, storeactor.ErrFileDamaged)
}

// confirm takes an error of Match, which means that wal and db contradict each other. It wraps the error in a lostError
// if the error proves that data has been lost. If the WAL directory of another member, or an outdated copy of the
// files, can explain the mismatch, confirm returns err unchanged.
func (d Dir) confirm(err error, wal *raftactor.Recovered, db raftactor.DatabaseState) error {
	// etcd may apply an entry before it has synced the entry to the WAL, so etcd's database can be ahead of its WAL
	// without any loss. That proves a loss only if troupe wrote the WAL (wal.Noted), and the WAL's end was cut off
	// (wal.Repaired) or is known to have been later (wal.OriginalLast).
	lost := errors.Is(err, raftactor.ErrFileAheadOfLog) && wal.Noted && (wal.Repaired || wal.OriginalLast > 0)
	if errors.Is(err, raftactor.ErrFileBehindLog) {
		var failure error
		if lost, failure = d.wrote(wal); failure != nil {
			return failure
		}
	}
	if lost && !JustRestored(db) {
		return lostError{err}
	}
	return err
}

// LostSyncedEvidence is the Evidence of a finding that a WAL has lost records that were already synced
// (raftactor.LogDamage.LostSynced).
const LostSyncedEvidence = "synced records are missing"

// checkRefusedCopy keeps a WAL that has lost synced records from being accepted just because its files were copied.
//
// raftactor.SyncPointFile records how far the WAL was synced, and a start refuses a WAL that ends before that point.
// That check applies only to the WAL files for which the point was recorded, so a copy of them would pass.
// checkRefusedCopy therefore returns an error for such a copy if member/findings records that the original was refused
// for that reason.
func (d Dir) checkRefusedCopy(wal *raftactor.Recovered, db raftactor.DatabaseState) error {
	if wal.OriginalLast == 0 {
		return nil
	}
	stored, err := findings.Read(d.Disk, d.Data)
	found, _ := stored.Of(proto.WALDamaged)
	if err != nil || found.Evidence != LostSyncedEvidence {
		return err
	}
	p, err := d.describeWAL(true)
	p.db = db
	if err != nil || p.replaces(found) != "" {
		return err
	}
	return lostError{fmt.Errorf("synced records are missing: the WAL ends at index %d, and a start has found that it "+
		"had reached index %d. To accept it as it is, delete %s", wal.Last(), wal.OriginalLast,
		filepath.Join(d.WALDir(), raftactor.SyncPointFile))}
}

// LostWAL examines a WAL directory that has no segments. If the directory's raftactor.SyncPointFile shows that a member
// of db's cluster last synced its WAL there, neither a wrong flag nor a missing mount can be the cause. LostWAL then
// returns an error for which IsDamage is true, unless db has just been restored or matches a WAL that lies in the data
// directory instead of in --wal-dir (see LookUpSecondWAL).
//
// In all other cases LostWAL returns nil, or the error of a failed read.
func (d Dir) LostWAL(db raftactor.DatabaseState) error {
	writer, err := raftactor.LookUpLastLogWriter(d.Disk, d.WALDir())
	if err != nil || db.Membership.Member(writer.Member) == nil || JustRestored(db) {
		return err
	}
	if second, err := d.LookUpSecondWAL(db); second != nil || err != nil {
		return err
	}
	return lostError{fmt.Errorf("the WAL is missing or empty: %s has lost the *.wal files of member %s", d.WALDir(),
		writer.Member)}
}

// LostBoth examines a data directory that has no WAL, and no database with an applied entry. If a .snap file shows that
// a member once had data there, LostBoth returns an error for which IsDamage is true. Otherwise it returns nil, or the
// error of listing the directory.
func (d Dir) LostBoth() error {
	names, err := d.Disk.List(d.Snap())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !slices.ContainsFunc(names, func(name string) bool { return filepath.Ext(name) == ".snap" }) {
		return nil
	}
	return lostError{fmt.Errorf("the database is missing or empty and %s holds no WAL, but the *.snap files in %s are "+
		"those of a member with data. Check --wal-dir, or delete them to start empty", d.WALDir(), d.Snap())}
}

// SalvageCommand returns the troupectl command that saves the member's readable data into a new directory.
func (d Dir) SalvageCommand() string {
	word := func(path, suffix string) string {
		if absolute, err := filepath.Abs(path); err == nil {
			path = absolute
		}
		return shellword.Quote(path + suffix)
	}
	command := "troupectl data salvage " + word(d.Data, "") + " --output-dir " + word(d.Data, ".salvaged")
	if d.WAL != "" {
		command += " --wal-dir " + word(d.WAL, "")
	}
	return command
}

// wrote reports whether wal is known to belong to this data directory. A WAL in DefaultWAL always does. A WAL elsewhere
// does if the data directory has the .snap file of the WAL's last snapshot.
func (d Dir) wrote(wal *raftactor.Recovered) (bool, error) {
	separate, err := d.separateWAL()
	if err != nil || !separate {
		return err == nil, err
	}
	return d.inSnapDir(SnapFile(wal))
}

// SnapFile returns the name of the .snap file of the WAL's last snapshot.
func SnapFile(wal *raftactor.Recovered) string {
	return fmt.Sprintf("%016x-%016x.snap", uint64(wal.Start.Term), uint64(wal.Start.Index))
}
