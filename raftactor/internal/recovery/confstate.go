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

// The members bucket is the only source of raft's configuration. The conf states in the database, in WAL snapshot
// records and in .snap files are copies for etcd, which reads them in 3.6 and with --force-new-cluster.

// SameMembers reports whether two conf states name the same voters and learners. nil names none.
func SameMembers(a, b *raftpb.ConfState) bool {
	same := func(a, b []uint64) bool {
		return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
	return same(a.GetVoters(), b.GetVoters()) && same(a.GetLearners(), b.GetLearners())
}

// SnapshotConfIsWrong reports whether the WAL's last snapshot record contradicts the members of the database, which
// must be at or past that record. Members that an entry between the two adds, promotes or removes are not compared.
// A record of etcd 3.4 names no members, and so contradicts nothing.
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

// SnapshotAtStart takes a snapshot of a database that lies within the WAL, before the actors start, and updates r. If
// the last snapshot has the same index, the new one replaces it. After an error for which disk.Full holds, the member
// can start from the previous snapshot.
func SnapshotAtStart(d disk.Disk, snapDir string, l *wal.Log, r *wal.Recovered, db membership.DatabaseState) error {
	db.Term = r.TermAt(db.Index)
	snapshot := membership.SnapshotOf(db)
	if err := wal.SaveSnapFile(d, snapDir, snapshot); err != nil {
		return err
	}
	if index := uint64(db.Index); index > r.HardState.GetCommit() {
		// etcd's commit index can be behind its database. A record beyond it would void the entries that follow.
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

// CheckRecovered refuses a log and a file that cannot belong together.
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
