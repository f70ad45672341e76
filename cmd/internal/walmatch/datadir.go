// Package walmatch decides whether a WAL and a database belong together, for a starting member and for the offline
// tools. It changes nothing.
//
// etcd's database carries no member or cluster ID, and a restore with the old token repeats the IDs in the WAL. So the
// rules look for contradictions between the two, and accept a pair that shows none.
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
	// Data is the data directory. WAL is --wal-dir; empty means DefaultWAL.
	Data, WAL string
}

// Snap returns the directory of the database and the .snap files.
func (d Dir) Snap() string { return filepath.Join(d.Data, "member", "snap") }

// DefaultWAL returns the WAL directory of a member without --wal-dir.
func (d Dir) DefaultWAL() string { return filepath.Join(d.Data, "member", "wal") }

// SeparateWAL reports whether the WAL is known to be elsewhere than in DefaultWAL.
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

// JustRestored reports whether a restore wrote the database and no entry has been applied to it since. A new cluster's
// database is at the same position after its bootstrap entries, but has no cluster version yet.
func JustRestored(db raftactor.DatabaseState) bool {
	return db.Term == 1 && db.Index == proto.Index(len(db.Membership.Members)) && db.Membership.ClusterVersion != ""
}

// Unused reports whether a WAL is as a restore wrote it: it holds no later entry and no later vote.
func Unused(wal *raftactor.Recovered) bool {
	return wal.Start.Index > 0 && wal.Last() == wal.Start.Index && wal.HardState.GetTerm() == 1
}

// Installing reports whether the database is about to be replaced by a leader's snapshot, from which the WAL starts.
func (d Dir) Installing(wal *raftactor.Recovered, db raftactor.DatabaseState) (bool, error) {
	if db.Index >= wal.Start.Index {
		return false, nil
	}
	return d.inSnapDir(ReceivedDatabase(wal))
}

// ReceivedDatabase returns the file name of the leader's database at the WAL's last snapshot.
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

// Match returns the contradiction between a WAL and a database, or nil. The WAL must have been read with the
// database's index.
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

// Overtaken reports whether the WAL holds another entry at the database's index than the database has applied. Beyond
// the commit index that is no contradiction: a crash of etcd can leave it, and the leader replaces the entry.
func Overtaken(wal *raftactor.Recovered, db raftactor.DatabaseState) bool {
	term := wal.TermAt(db.Index)
	return db.Term != 0 && term != 0 && term != db.Term
}

// onlyConfChanges reports whether the WAL holds the whole history, and nothing but conf changes up to index.
func onlyConfChanges(wal *raftactor.Recovered, index proto.Index) bool {
	other := func(e *raftpb.Entry) bool { return e.GetType() != raftpb.EntryConfChange }
	return wal.Start.Index == 0 && proto.Index(len(wal.OmittedChanges)) == wal.After &&
		!slices.ContainsFunc(wal.Entries[:index-wal.After], other)
}

// LookUpSecondWAL returns the WAL in DefaultWAL if the member runs with another one and the database matches it too. It
// returns nil for a leftover that is outdated, damaged or from another cluster, and an error for a failed read.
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

// SecondWAL is LookUpSecondWAL for a caller that only gives advice: it returns nil after a failed read, too.
func (d Dir) SecondWAL(db raftactor.DatabaseState) *raftactor.Recovered {
	second, _ := d.LookUpSecondWAL(db)
	return second
}

// MatchBoth is Match for a member that may have a second WAL, which is the result of SecondWAL. A restore without
// --wal-dir leaves one. So does copying the WAL to its own volume, but then the two tell the same history.
func (d Dir) MatchBoth(wal, second *raftactor.Recovered, db raftactor.DatabaseState) error {
	if err := Match(wal, db); err != nil || second == nil {
		return d.confirm(err, wal, db)
	}
	// The .snap file ties the second WAL to this database's directory.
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
