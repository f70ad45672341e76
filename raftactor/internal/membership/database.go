package membership

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// DatabaseState is the index, term and membership of the last entry that a copy of the database includes.
type DatabaseState struct {
	Index      proto.Index
	Term       proto.Term
	Membership *proto.Membership
}

// SnapshotOf returns the raft snapshot that represents a database, both in .snap files and in a MsgSnap.
func SnapshotOf(d DatabaseState) *raftpb.Snapshot {
	index, term := uint64(d.Index), uint64(d.Term)
	return &raftpb.Snapshot{
		Data:     EncodeV2Members(d.Membership, index),
		Metadata: &raftpb.SnapshotMetadata{ConfState: ConfStateOf(d.Membership), Index: &index, Term: &term},
	}
}
