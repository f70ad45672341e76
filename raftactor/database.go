package raftactor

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

func (d DatabaseState) snapshot() *raftpb.Snapshot {
	s := walSnapshot{
		record: SnapshotRecord{Index: d.Index, Term: d.Term, ConfState: ConfStateOf(d.Membership)},
		data:   encodeV2Members(d.Membership, uint64(d.Index)),
	}
	return s.file()
}
