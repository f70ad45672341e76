package walmatch

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// Check returns the reason why a member must not start on a WAL and a database that are each readable, or nil. second
// is the result of SecondWAL.
func (d Dir) Check(wal, second *raftactor.Recovered, db raftactor.DatabaseState) error {
	if err := d.MatchBoth(wal, second, db); err != nil {
		return err
	}
	if err := d.checkRefusedCopy(wal, db); err != nil {
		return err
	}
	return raftactor.CheckOldEtcd(d.Disk, d.Snap(), wal, db)
}

// Examination is the result of the checks that a starting member runs on its files. It leaves out the checks that
// depend on the member's flags or peers.
type Examination struct {
	// Database describes the file at DatabasePath. It is nil if that file is missing, empty or unusable. If the
	// installation of a leader's snapshot is unfinished, Database and DatabasePath refer to the database that the leader
	// has sent.
	Database     *storeactor.DatabaseInfo
	DatabasePath string
	// WAL is nil if the member's WAL is missing or unusable. Second is the result of SecondWAL.
	WAL, Second *raftactor.Recovered
	// DatabaseErr is the reason why a start would refuse the database, and WALErr why it would refuse the WAL. PairErr is
	// the reason why the two do not belong together.
	DatabaseErr, WALErr, PairErr error
	// ObsoleteErr is set if the member's own database is unusable, but a leader's snapshot at DatabasePath replaces it. It
	// is the error of the unusable database.
	ObsoleteErr error
}

// Refusal returns the reason why a start would refuse the files, or nil.
func (x *Examination) Refusal() error { return cmp.Or(x.DatabaseErr, x.WALErr, x.PairErr) }

// State returns the position and the membership of the database. If Database is nil, it returns the state of an empty
// database.
func (x *Examination) State() raftactor.DatabaseState {
	if x.Database == nil {
		return raftactor.DatabaseState{Membership: &proto.Membership{}}
	}
	return raftactor.DatabaseState{Index: x.Database.Index, Term: x.Database.Term, Membership: x.Database.Membership}
}

// Examine runs the checks that a starting member runs on its files, in the same order, but repairs nothing.
func (d Dir) Examine() *Examination {
	x := &Examination{DatabasePath: d.Database()}
	info, err := os.Stat(x.DatabasePath)
	if absent := errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0; !absent {
		x.inspectDatabase()
	}
	if x.DatabaseErr != nil {
		x.inspectReplacement(d)
	}
	x.inspectWAL(d)
	if x.Refusal() != nil || x.WAL == nil {
		return x
	}
	installing, err := d.Installing(x.WAL, x.State())
	if installing {
		x.DatabasePath = filepath.Join(d.Snap(), ReceivedDatabase(x.WAL))
		x.inspectDatabase()
	}
	if x.DatabaseErr == nil {
		x.PairErr = cmp.Or(err, d.Check(x.WAL, x.Second, x.State()))
	}
	return x
}

func (x *Examination) inspectDatabase() {
	db, err := storeactor.InspectDatabase(x.DatabasePath, "")
	x.Database = &db
	if err != nil {
		x.Database = nil
		x.DatabaseErr = fmt.Errorf("%s: %w", filepath.Base(x.DatabasePath), err)
	}
}

// inspectReplacement is called if the database is unusable. If a start would replace that database with one received
// from a leader, inspectReplacement makes x describe the received database instead.
func (x *Examination) inspectReplacement(d Dir) {
	received := Examination{ObsoleteErr: x.DatabaseErr}
	path, err := d.Replacement(x.DatabaseErr, func(path string) (raftactor.DatabaseState, error) {
		received.DatabasePath = path
		received.inspectDatabase()
		return received.State(), received.DatabaseErr
	})
	if err != nil {
		x.DatabaseErr = err
	} else if path != "" {
		*x = received
	}
}

func (x *Examination) inspectWAL(d Dir) {
	db := x.State()
	applied := db.Index
	if x.DatabaseErr != nil {
		applied = math.MaxUint64 // keeps the fewest entries in memory
	}
	if x.Second, x.WALErr = d.LookUpSecondWAL(db); x.WALErr != nil {
		return
	}
	x.WAL, x.WALErr = raftactor.InspectLog(d.Disk, d.WALDir(), applied)
	switch {
	case !errors.Is(x.WALErr, raftactor.ErrLogMissing):
	case applied == 0:
		x.WALErr = d.LostBoth()
	case JustRestored(db) && (x.Second == nil || Unused(x.Second)):
		x.WALErr = nil // a start creates the WAL for a restored database
	default:
		x.WALErr = cmp.Or(d.LostWAL(db),
			fmt.Errorf("%s holds no WAL; before you repair anything, check that --wal-dir is the member's", d.WALDir()))
	}
}
