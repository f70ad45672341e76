package recovery

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/wal"
)

// The database's members bucket is troupe's only source of raft's configuration. The conf states in the database, in
// WAL snapshot records and in .snap files are copies that troupe writes for etcd. etcd reads them in version 3.6 and
// with --force-new-cluster.

// SameMembers reports whether two conf states list the same voters and learners. A nil conf state lists none.
func SameMembers(a, b *raftpb.ConfState) bool {
	same := func(a, b []uint64) bool {
		return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
	return same(a.GetVoters(), b.GetVoters()) && same(a.GetLearners(), b.GetLearners())
}

// SnapshotConfIsWrong reports whether the members in the WAL's last snapshot record differ from the members in the
// database. A member is left out of the comparison if an entry between the record and the database's index adds,
// promotes or removes it. The result is false if the database is behind the record. It is also false for a record
// that etcd 3.4 wrote, which lists no members.
func SnapshotConfIsWrong(r *wal.Recovered, db membership.DatabaseState) bool {
	if r.Start.Index == 0 || r.Start.ConfState == nil || db.Index < r.Start.Index {
		return false
	}
	changed := map[uint64]bool{}
	for _, e := range slices.Concat(r.OmittedChanges, r.Entries) {
		if index := proto.Index(e.GetIndex()); e.GetType() != raftpb.EntryConfChange || index <= r.Start.Index ||
			index > db.Index {
			continue
		}
		var cc raftpb.ConfChange
		if pb.Unmarshal(e.GetData(), &cc) == nil && cc.GetType() != raftpb.ConfChangeUpdateNode {
			changed[cc.GetNodeId()] = true
		}
	}
	unchanged := func(c *raftpb.ConfState) *raftpb.ConfState {
		isChanged := func(id uint64) bool { return changed[id] }
		return &raftpb.ConfState{
			Voters:   slices.DeleteFunc(slices.Clone(c.GetVoters()), isChanged),
			Learners: slices.DeleteFunc(slices.Clone(c.GetLearners()), isChanged),
		}
	}
	return !SameMembers(unchanged(r.Start.ConfState), unchanged(membership.ConfStateOf(db.Membership)))
}

// SnapshotAtStart writes a .snap file and a WAL snapshot record at the database's index, and updates r. It runs
// before the actors start, and that index must lie within the WAL. If the last snapshot has the same index, the new
// snapshot replaces it. After an error for which disk.Full is true, the member can still start from the previous
// snapshot.
func SnapshotAtStart(d disk.Disk, snapDir string, l *wal.Log, r *wal.Recovered, db membership.DatabaseState) error {
	db.Term = r.TermAt(db.Index)
	snapshot := membership.SnapshotOf(db)
	if err := wal.SaveSnapFile(d, snapDir, snapshot); err != nil {
		return err
	}
	if index := uint64(db.Index); index > r.HardState.GetCommit() {
		// etcd's commit index can be behind its database. A snapshot record beyond the commit index would look like a
		// leader's snapshot, and discard the entries after the record. So raise the commit index first.
		r.HardState = &raftpb.HardState{Term: new(r.HardState.GetTerm()), Vote: new(r.HardState.GetVote()), Commit: &index}
		if err := l.Append(r.HardState, nil); err != nil {
			return err
		}
	}
	record := wal.SnapshotRecord{Index: db.Index, Term: db.Term, ConfState: snapshot.GetMetadata().GetConfState()}
	if err := l.AppendSnapshot(record); err != nil {
		return err
	}
	r.Start = record
	return nil
}

// CheckRecovered returns an error if the WAL and the database cannot belong together. applied and m are the
// database's index and membership.
func CheckRecovered(r *wal.Recovered, applied proto.Index, m *proto.Membership) error {
	last := r.Last()
	commit := proto.Index(r.HardState.GetCommit())
	switch {
	case commit > last:
		return fmt.Errorf("%w: the hard state says that %d is committed, the log ends at %d", wal.ErrDamaged, commit, last)
	case applied < r.Start.Index:
		return fmt.Errorf("%w: the file holds index %d, the last snapshot record is at %d", rafterr.ErrFileBehindLog, applied,
			r.Start.Index)
	case applied > 0 && len(m.Members) == 0:
		return fmt.Errorf("%w: the file holds index %d and no members", rafterr.ErrConfig, applied)
	case applied > last:
		return fmt.Errorf("%w: the file holds index %d, the log ends at %d: its newest segment is missing, or it was "+
			"rolled back; bring the log back, or restore from a snapshot", rafterr.ErrFileAheadOfLog, applied, last)
	}
	return nil
}
