// Package walmatch decides whether a WAL and a database belong together. Both a starting member and the offline
// commands of troupectl use it. It changes no file.
//
// Comparing IDs is not enough: etcd's database contains no member ID or cluster ID of its own, and a restore with the
// old cluster token writes the same IDs into the new WAL. So the package looks for contradictions between the WAL and
// the database, and accepts the pair if it finds none.
package walmatch

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor"
)

// ErrReplacedWAL means that the database belongs to the WAL in the data directory, not to the one in --wal-dir.
var ErrReplacedWAL = errors.New("the data directory holds a WAL of its own, which is the database's")

// Dir locates the files of one member.
type Dir struct {
	Disk raftactor.Disk
	// Data is the data directory. WAL is the value of --wal-dir; if it is empty, the WAL is in DefaultWAL.
	Data, WAL string
}

// Snap returns the directory of the database and the .snap files.
func (d Dir) Snap() string { return filepath.Join(d.Data, "member", "snap") }

// DefaultWAL returns the WAL directory of a member without --wal-dir.
func (d Dir) DefaultWAL() string { return filepath.Join(d.Data, "member", "wal") }

// SeparateWAL reports whether --wal-dir names another directory than DefaultWAL. It returns false if an I/O error
// prevents the check.
func (d Dir) SeparateWAL() bool {
	separate, _ := d.separateWAL()
	return separate
}

func (d Dir) separateWAL() (bool, error) {
	if d.WAL == "" || filepath.Clean(d.WAL) == d.DefaultWAL() {
		return false, nil
	}
	first, firstErr := os.Stat(d.WAL)
	second, secondErr := os.Stat(d.DefaultWAL())
	err := errors.Join(firstErr, secondErr)
	if proto.IsIOFailure(err) {
		return false, err
	}
	return err != nil || !os.SameFile(first, second), nil
}

// WALDir returns the directory of the WAL.
func (d Dir) WALDir() string { return cmp.Or(d.WAL, d.DefaultWAL()) }

// Database returns the path of the database.
func (d Dir) Database() string { return filepath.Join(d.Snap(), "db") }

// JustRestored reports whether a restore wrote the database, and no entry has been applied to it since. Such a database
// is at term 1, and its index equals its number of members. The database of a new cluster is at the same position after
// the bootstrap entries, but differs in that it has no cluster version yet.
func JustRestored(db raftactor.DatabaseState) bool {
	return db.Term == 1 && db.Index == proto.Index(len(db.Membership.Members)) && db.Membership.ClusterVersion != ""
}

// Unused reports whether a WAL is still as a restore wrote it, without any later entry or vote.
func Unused(wal *raftactor.Recovered) bool {
	return wal.Start.Index > 0 && wal.Last() == wal.Start.Index && wal.HardState.GetTerm() == 1
}

// Installing reports whether the installation of a leader's snapshot is unfinished: the WAL already starts from that
// snapshot, but the received database has not yet replaced db.
func (d Dir) Installing(wal *raftactor.Recovered, db raftactor.DatabaseState) (bool, error) {
	if db.Index >= wal.Start.Index {
		return false, nil
	}
	return d.inSnapDir(ReceivedDatabase(wal))
}

// ReceivedDatabase returns the name of the file in which a member stores the database that a leader has sent for the
// WAL's last snapshot record.
func ReceivedDatabase(wal *raftactor.Recovered) string {
	return fmt.Sprintf("%016x%s", uint64(wal.Start.Index), receivedSuffix)
}

func (d Dir) inSnapDir(name string) (bool, error) {
	names, err := d.Disk.List(d.Snap())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return slices.Contains(names, name), err
}

// Match returns an error if a WAL and a database contradict each other. The caller must have passed db.Index as the
// applied index when it read the WAL.
func Match(wal *raftactor.Recovered, db raftactor.DatabaseState) error {
	m, self := db.Membership, wal.Meta.Member
	switch {
	case len(m.Members) > 0 && m.Member(self) == nil && !slices.Contains(m.Removed, self) && wal.AddedBy(db.Index):
		return fmt.Errorf("the database does not know member %s: it or the WAL is from another cluster", self)
	case db.Index < wal.Start.Index:
		return fmt.Errorf("%w: the database is at index %d, behind the WAL's snapshot at %d, so it is new or an older "+
			"copy: failed to find database snapshot file (snap: snapshot file doesn't exist)",
			raftactor.ErrFileBehindLog, db.Index, wal.Start.Index)
	case db.Index > wal.Last():
		return fmt.Errorf("%w: the database is at index %d, but the WAL ends at %d: entries are missing (a crash of etcd "+
			"or a copy of a running member can leave this; the database then has all data)", raftactor.ErrFileAheadOfLog,
			db.Index, wal.Last())
	case db.Index > 0 && len(m.Members) == 0:
		return errors.New("the database has no members")
	case Overtaken(wal, db) && uint64(db.Index) <= wal.HardState.GetCommit():
		return fmt.Errorf("entry %d has term %d in the database and term %d in the WAL", db.Index, db.Term,
			wal.TermAt(db.Index))
	case JustRestored(db) && onlyConfChanges(wal, db.Index):
		return errors.New("the database was restored from a backup, but the WAL begins with an empty cluster")
	}
	return nil
}

// Overtaken reports whether the WAL's entry at db.Index has another term than the entry that the database has applied
// there. If db.Index is beyond the WAL's commit index, this is not a contradiction: a crash of etcd can leave the files
// in that state, and the leader will replace the WAL's entry.
func Overtaken(wal *raftactor.Recovered, db raftactor.DatabaseState) bool {
	term := wal.TermAt(db.Index)
	return db.Term != 0 && term != 0 && term != db.Term
}

// onlyConfChanges reports whether the WAL holds the log from its very first entry, and all entries up to index are conf
// changes.
func onlyConfChanges(wal *raftactor.Recovered, index proto.Index) bool {
	other := func(e *raftpb.Entry) bool { return e.GetType() != raftpb.EntryConfChange }
	return wal.Start.Index == 0 && proto.Index(len(wal.OmittedChanges)) == wal.After &&
		!slices.ContainsFunc(wal.Entries[:index-wal.After], other)
}

// LookUpSecondWAL looks for a second WAL, which is a WAL in DefaultWAL although --wal-dir names another directory. It
// returns the second WAL only if that matches db. It returns nil for a leftover WAL that is outdated, corrupt or from
// another cluster. It returns an error only if a read fails.
func (d Dir) LookUpSecondWAL(db raftactor.DatabaseState) (*raftactor.Recovered, error) {
	if separate, err := d.separateWAL(); db.Index == 0 || !separate {
		return nil, err
	}
	second, err := raftactor.InspectLog(d.Disk, d.DefaultWAL(), db.Index)
	if proto.IsIOFailure(err) {
		return nil, err
	}
	if err != nil || Match(second, db) != nil {
		second = nil
	}
	return second, nil
}

// SecondWAL is like LookUpSecondWAL, but returns nil if a read fails. It is for callers that only give advice.
func (d Dir) SecondWAL(db raftactor.DatabaseState) *raftactor.Recovered {
	second, _ := d.LookUpSecondWAL(db)
	return second
}

// MatchBoth is like Match, but also considers second, a WAL that lies in the data directory although --wal-dir names
// another directory. second is the result of SecondWAL, and may be nil. It returns ErrReplacedWAL if the database
// belongs to second rather than to wal.
//
// A second WAL has two usual causes. A restore that was run without --wal-dir writes its new WAL into the data
// directory, so the WAL in --wal-dir is outdated. Or an operator has copied the WAL to a volume of its own and left the
// original behind. That is harmless, and the committed entries of the two WALs then agree.
func (d Dir) MatchBoth(wal, second *raftactor.Recovered, db raftactor.DatabaseState) error {
	if err := Match(wal, db); err != nil || second == nil {
		return d.confirm(err, wal, db)
	}
	// The second WAL counts only if the .snap file of its last snapshot is in this database's directory.
	found, err := d.inSnapDir(SnapFile(second))
	if err != nil || !found {
		return err
	}
	if JustRestored(db) && Unused(second) && wal.Last() > second.Last() || diverge(wal, second) {
		return ErrReplacedWAL
	}
	return nil
}

// diverge reports whether two WALs have committed different entries at one index.
func diverge(a, b *raftactor.Recovered) bool {
	last := proto.Index(min(a.HardState.GetCommit(), b.HardState.GetCommit()))
	for i := max(a.After, b.After); i < last; i++ {
		x, y := a.Entries[i-a.After], b.Entries[i-b.After]
		if x.GetTerm() != y.GetTerm() || !bytes.Equal(x.GetData(), y.GetData()) {
			return true
		}
	}
	return false
}
