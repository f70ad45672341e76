package health

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// Member is the member whose health is checked.
type Member interface {
	// State never waits.
	State() State
	// Read reads one key as a client would. The text of its error goes into the response.
	Read(ctx context.Context, linearizable bool) error
	// ReadIndex waits until a majority has confirmed the leader.
	ReadIndex(ctx context.Context) (proto.Index, error)
}

// State is a member's published state. What it points to is immutable.
type State struct {
	Raft *proto.RaftStatus
	// Membership may be nil while the member starts.
	Membership *proto.Membership
	Alarms     []*pb.AlarmMember
	Applied    proto.Index
	Revision   proto.Revision
	// Quota is negative if there is none.
	DBSize, Quota int64

	Ready, Stopping, QuotaReached, DatabaseDiskFull bool
	// Alone says that the member is not ready, has found no quorum, and serves local calls.
	Alone bool
	// Detached says that the member's files are no longer at their path.
	Detached bool
	// Damaged says that the member only votes, because it cannot use its database.
	Damaged bool
	// Blocker is what keeps a member that is not ready from a running peer, or "".
	Blocker string
	// AwaitedPeer says which voter has yet to connect to a ready member after its start, or is "".
	AwaitedPeer string
	// Behind says that the member cannot keep up with the cluster.
	Behind bool
	// ReadOnlyLearner says that the member serves reads while it is a learner.
	ReadOnlyLearner bool
}

func (s State) alarmed(kind pb.AlarmType) bool {
	return slices.ContainsFunc(s.Alarms, func(a *pb.AlarmMember) bool { return a.Alarm == kind })
}

func (s State) diskFull() bool { return s.Raft.LogFull || s.DatabaseDiskFull }
