package walmatch

import (
	"errors"
	"fmt"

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
	behind := errors.Is(err, raftactor.ErrFileBehindLog) && d.wrote(wal)
	ahead := errors.Is(err, raftactor.ErrFileAheadOfLog) && wal.Repaired
	if (behind || ahead) && !JustRestored(db) {
		return lostError{err}
	}
	return err
}

// wrote reports whether the WAL is known to be that of the data directory.
func (d Dir) wrote(wal *raftactor.Recovered) bool {
	if d.WAL == "" || sameDirectory(d.WAL, d.DefaultWAL()) {
		return true
	}
	found, err := d.inSnapDir(SnapFile(wal))
	return err == nil && found
}

// SnapFile returns the name of the .snap file of the WAL's last snapshot.
func SnapFile(wal *raftactor.Recovered) string {
	return fmt.Sprintf("%016x-%016x.snap", uint64(wal.Start.Term), uint64(wal.Start.Index))
}
