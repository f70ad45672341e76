package health

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// Member is the member whose health is checked.
type Member interface {
	// State returns the member's current state. It never blocks.
	State() State
	// Read reads one key as a client would. The text of its error goes into the response.
	Read(ctx context.Context, linearizable bool) error
	// ReadIndex waits until a majority has confirmed the leader.
	ReadIndex(ctx context.Context) (proto.Index, error)
}

// State is a snapshot of a member's state. The values that its pointers and slices refer to are immutable.
type State struct {
	Raft *proto.RaftStatus
	// Membership may be nil while the member starts.
	Membership *proto.Membership
	Alarms     []*pb.AlarmMember
	Applied    proto.Index
	Revision   proto.Revision
	// Quota is the backend quota in bytes, and negative if there is none.
	DBSize, Quota int64

	Ready, Stopping, QuotaReached, DatabaseDiskFull bool
	// Alone is set if the member has found no quorum since its start. It is not ready, and serves only the calls that need
	// no other member.
	Alone bool
	// Detached is set if the member's files are no longer at their path, for example because they were moved or deleted.
	Detached bool
	// Damaged is set if the member cannot use its database, and so only votes.
	Damaged bool
	// Blocker explains why a member that is not ready cannot work with a peer that is running. It is "" otherwise.
	Blocker string
	// AwaitedPeer is a message that names a voter that has not connected to this member since this member started. It is
	// "" if there is no such voter, or if the member is not ready.
	AwaitedPeer string
	// Behind is set if the member cannot keep up with the cluster.
	Behind bool
	// ReadOnlyLearner is set if the member serves reads while it is a learner.
	ReadOnlyLearner bool
}

func (s State) alarmed(kind pb.AlarmType) bool {
	return slices.ContainsFunc(s.Alarms, func(a *pb.AlarmMember) bool { return a.Alarm == kind })
}

func (s State) diskFull() bool { return s.Raft.LogFull || s.DatabaseDiskFull }
