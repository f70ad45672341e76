package membership

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// DatabaseState is the place in the log that a copy of the database stands for.
type DatabaseState struct {
	Index      proto.Index
	Term       proto.Term
	Membership *proto.Membership
}

// SnapshotOf returns the snapshot that stands for a database in .snap files and between members.
func SnapshotOf(d DatabaseState) *raftpb.Snapshot {
	index, term := uint64(d.Index), uint64(d.Term)
	return &raftpb.Snapshot{
		Data:     EncodeV2Members(d.Membership, index),
		Metadata: &raftpb.SnapshotMetadata{ConfState: ConfStateOf(d.Membership), Index: &index, Term: &term},
	}
}
