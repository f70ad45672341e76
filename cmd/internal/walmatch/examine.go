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

// Check returns why a member does not start on a WAL and a database that are each readable, or nil. second is the
// result of SecondWAL.
func (d Dir) Check(wal, second *raftactor.Recovered, db raftactor.DatabaseState) error {
	if err := d.MatchBoth(wal, second, db); err != nil {
		return err
	}
	if err := d.checkRefusedCopy(wal, db); err != nil {
		return err
	}
	return raftactor.CheckOldEtcd(d.Disk, d.Snap(), wal, db)
}

// Examination is what a start would find in a member's files, apart from what depends on its flags and peers.
type Examination struct {
	// Database is nil if the file at DatabasePath is missing, empty or unusable. While a leader's snapshot is being
	// installed, both describe that.
	Database     *storeactor.DatabaseInfo
	DatabasePath string
	// WAL is nil if it is missing or unusable. Second is the result of SecondWAL.
	WAL, Second *raftactor.Recovered
	// DatabaseErr, WALErr and PairErr are why a start refuses the database, the WAL, and the two together.
	DatabaseErr, WALErr, PairErr error
	// ObsoleteErr is what is wrong with a database that the leader's snapshot at DatabasePath replaces.
	ObsoleteErr error
}

// Refusal returns why a start refuses the files, or nil.
func (x *Examination) Refusal() error { return cmp.Or(x.DatabaseErr, x.WALErr, x.PairErr) }

// State describes the database, or an empty one.
func (x *Examination) State() raftactor.DatabaseState {
	if x.Database == nil {
		return raftactor.DatabaseState{Membership: &proto.Membership{}}
	}
	return raftactor.DatabaseState{Index: x.Database.Index, Term: x.Database.Term, Membership: x.Database.Membership}
}

// Examine runs the checks of a start, in its order, without its repairs.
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

// inspectReplacement turns to the leader's database that a start would put in the place of an unusable one.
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
		x.WALErr = nil // the start creates it
	default:
		x.WALErr = cmp.Or(d.LostWAL(db),
			fmt.Errorf("%s holds no WAL; before you repair anything, check that --wal-dir is the member's", d.WALDir()))
	}
}
