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

// lostError is a refusal that only lost data explains.
type lostError struct{ error }

func (e lostError) Unwrap() error { return e.error }

// IsDamage reports whether err confirms that a member's files are damaged. It is false if a flag, a mount, a lock,
// a permission, a full disk or an old format can explain the error.
func IsDamage(err error) bool {
	var lost lostError
	return errors.As(err, &lost) || errors.Is(err, raftactor.ErrLogDamaged) || errors.Is(err, storeactor.ErrFileDamaged)
}

// confirm marks an error of Match as damage, unless the directory of another member or an outdated copy explains it.
func (d Dir) confirm(err error, wal *raftactor.Recovered, db raftactor.DatabaseState) error {
	// etcd may apply an entry before it has synced it. Only a WAL that troupe wrote must reach its database.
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

// LostSyncedEvidence is the Evidence of a finding whose LogDamage is LostSynced.
const LostSyncedEvidence = "synced records are missing"

// checkRefusedCopy refuses the copy of a WAL that ends before its note, if the original was refused for that.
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

// LostWAL is for a WAL directory without segments. It returns an error for which IsDamage holds if a member of this
// database last synced its WAL there, which rules out a wrong flag and a missing mount. Otherwise it returns nil, or
// the error of a failed read.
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

// LostBoth is for a directory with neither a WAL nor an applied entry. It returns an error for which IsDamage holds if
// a .snap file shows that a member has had data there. Otherwise it returns nil, or the error of a failed listing.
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

// SalvageCommand returns the shell command that saves what is readable into a new directory.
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

// wrote reports whether the WAL is known to be that of the data directory.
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
