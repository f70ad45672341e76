package gateway

import (
	"context"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/raftactor"
)

// slowRaft finds no leader for the first membership change, and lets everything else time out.
type slowRaft struct {
	Raft
	changes  atomic.Int32
	timedOut chan proto.Member
}

func (r *slowRaft) ChangeMembers(_ context.Context, _ raftactor.MemberVerb, m proto.Member) (*proto.Membership, error) {
	if r.changes.Add(1) == 1 {
		return nil, raftactor.ErrNeverProposed
	}
	r.timedOut <- m
	return nil, raftactor.ErrTimeout
}

func (r *slowRaft) MoveLeader(context.Context, proto.MemberID) error {
	r.timedOut <- proto.Member{}
	return raftactor.ErrTransferTimeout
}

func TestClusterChanges_OutlastTheRequestTimeout(t *testing.T) {
	raft := &slowRaft{timedOut: make(chan proto.Member, 1)}
	e := newReadyEdge(t, func(c *Config) { raft.Raft, c.Raft = c.Raft, raft })
	ctx, ended := within(t), make(chan error, 1)
	go func() {
		_, err := pb.NewClusterClient(e.conn).MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"http://m2:2380"}})
		ended <- err
	}()
	added := receive(t, raft.timedOut)
	e.room.set(func() { e.room.state.Membership = &proto.Membership{Members: []proto.Member{added}} })
	if err := receive(t, ended); err != nil || raft.changes.Load() != 2 {
		t.Errorf("MemberAdd: %v after %d attempts, want success after 2", err, raft.changes.Load())
	}

	for leader, succeeds := range map[proto.MemberID]bool{7: true, 8: false} {
		e.room.set(func() { e.room.status.Leader = 0 })
		go func() {
			_, err := pb.NewMaintenanceClient(e.conn).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: 7})
			ended <- err
		}()
		receive(t, raft.timedOut)
		e.room.set(func() { e.room.status.Leader = leader })
		if err := receive(t, ended); (err == nil) != succeeds {
			t.Errorf("MoveLeader to 7, and %d is elected: %v", leader, err)
		}
	}
}
