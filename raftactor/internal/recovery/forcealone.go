package recovery

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/wal"
)

// Reasons why a member cannot be made the only one of its cluster.
var (
	// ErrLearnerAlone says that it is a learner.
	ErrLearnerAlone = errors.New("raftactor: this member is a learner, which may lack what the others acknowledged")
	// ErrRemovedAlone says that the others have removed it, or that its log does not reach to where it was added.
	ErrRemovedAlone = errors.New("raftactor: this member is not among the members that its own log has committed")
)

// CommittedMembers gives the ids of the members of the newest committed configuration, and whether each is a learner:
// the members of the file, which holds everything up to applied, changed by what the log has committed after it.
func CommittedMembers(r *wal.Recovered, applied proto.Index, m *proto.Membership) (map[proto.MemberID]bool, error) {
	members := map[proto.MemberID]bool{}
	if m != nil {
		for i := range m.Members {
			members[m.Members[i].ID] = m.Members[i].IsLearner
		}
	}
	for _, e := range r.Entries {
		index := e.GetIndex()
		if index <= uint64(applied) || index > r.HardState.GetCommit() || e.GetType() == raftpb.EntryNormal {
			continue
		}
		var cc raftpb.ConfChange
		if e.GetType() != raftpb.EntryConfChange || pb.Unmarshal(e.GetData(), &cc) != nil {
			return nil, fmt.Errorf("%w: entry %d is a conf change of a kind that etcd does not write", wal.ErrDamaged, index)
		}
		id := proto.MemberID(cc.GetNodeId())
		switch cc.GetType() {
		case raftpb.ConfChangeAddNode, raftpb.ConfChangeAddLearnerNode:
			members[id] = cc.GetType() == raftpb.ConfChangeAddLearnerNode
		case raftpb.ConfChangeRemoveNode:
			delete(members, id)
		}
	}
	return members, nil
}

// LatestMembers returns the members after all changes in the WAL, committed or not. It skips those that are refused.
func LatestMembers(r *wal.Recovered, db membership.DatabaseState) *proto.Membership {
	m := db.Membership
	for _, e := range r.Entries {
		var cc raftpb.ConfChange
		if e.GetIndex() <= uint64(db.Index) || e.GetType() != raftpb.EntryConfChange ||
			pb.Unmarshal(e.GetData(), &cc) != nil {
			continue
		}
		if added, err := membership.ValidateConfChange(m, &cc, math.MaxInt); err == nil {
			m, _ = membership.ApplyConfChange(m, &cc, added)
		}
	}
	return m
}

// ForceAlone makes this member the only one of its cluster, as etcd's --force-new-cluster does: what is not committed
// is dropped, and the removal of every other member is appended and counted as committed, although no quorum has
// agreed. It is for a cluster whose quorum is lost for good; the others must never run again. The log is synced, and r
// is what the member then starts from. It gives the ids of the removed, and changes nothing when there is nobody else.
func ForceAlone(l *wal.Log, r *wal.Recovered, applied proto.Index, m *proto.Membership) ([]proto.MemberID, error) {
	if err := CommitProven(l, r); err != nil {
		return nil, err
	}
	members, err := CommittedMembers(r, applied, m)
	if err != nil {
		return nil, err
	}
	switch learner, known := members[r.Meta.Member]; {
	case !known:
		return nil, fmt.Errorf("%w (member %v, the members are %d)", ErrRemovedAlone, r.Meta.Member, len(members))
	case learner:
		return nil, fmt.Errorf("%w (member %v of %d)", ErrLearnerAlone, r.Meta.Member, len(members))
	}
	delete(members, r.Meta.Member)
	removed := slices.Sorted(maps.Keys(members))
	if len(removed) == 0 {
		return nil, nil
	}
	// etcd's commit index can be behind its database, and entries up to applied are not applied again.
	commit, term := max(r.HardState.GetCommit(), uint64(min(applied, r.Last()))), r.HardState.GetTerm()
	entries := make([]*raftpb.Entry, len(removed))
	for i, id := range removed {
		data, err := pb.Marshal(&raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: new(uint64(id))})
		actors.Must(err == nil, "a conf change cannot be encoded: %v", err)
		entries[i] = &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Term: new(term),
			Index: new(commit + 1 + uint64(i)), Data: data}
	}
	hard := &raftpb.HardState{Term: new(term), Vote: new(r.HardState.GetVote()),
		Commit: new(commit + uint64(len(removed)))}
	if err := l.Append(hard, entries); err != nil {
		return nil, fmt.Errorf("append the removal of the other members: %w", err)
	}
	if err := l.Sync(); err != nil {
		return nil, fmt.Errorf("sync the removal of the other members: %w", err)
	}
	kept := r.Entries[:min(uint64(len(r.Entries)), commit-min(commit, uint64(r.After)))]
	r.Entries, r.HardState = append(slices.Clip(kept), entries...), hard
	return removed, nil
}

// KeepThrough makes the following ForceAlone keep the entries up to an index, unless they cost this member its vote.
// It changes only r: on disk, that commit index would be false without the removal of the others.
func KeepThrough(r *wal.Recovered, index, applied proto.Index, m *proto.Membership) {
	if uint64(index) <= max(r.HardState.GetCommit(), provenCommit(r.Entries)) {
		return
	}
	raised := *r
	raised.HardState = committedThrough(r, uint64(index))
	members, err := CommittedMembers(&raised, applied, m)
	if learner, known := members[r.Meta.Member]; err == nil && known && !learner {
		*r = raised
	}
}

// SoleVoter reports whether the WAL's member is the only voter at its commit index and no later entry can have changed
// that. Then no other member can replace its entries, and a restart would commit them all.
func SoleVoter(r *wal.Recovered, db membership.DatabaseState) (bool, error) {
	members, err := CommittedMembers(r, db.Index, db.Membership)
	if learner, known := members[r.Meta.Member]; err != nil || !known || learner {
		return false, err
	}
	for id, learner := range members {
		if !learner && id != r.Meta.Member {
			return false, nil
		}
	}
	for _, e := range r.Entries {
		if e.GetType() != raftpb.EntryNormal && e.GetIndex() > max(uint64(db.Index), r.HardState.GetCommit()) {
			return false, nil
		}
	}
	return true, nil
}
