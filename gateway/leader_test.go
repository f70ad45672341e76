package gateway

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/proto"
	"troupe/raftactor"
)

func TestHealthService_FollowsTheLeader(t *testing.T) {
	e := newReadyEdge(t, func(c *Config) { c.ElectionTimeout = 5 * time.Millisecond })
	for _, leader := range []proto.MemberID{0, 8, 0} {
		e.room.set(func() { e.room.status.Leader = leader })
		eventually(t, "the health service follows", func() bool {
			r, err := healthpb.NewHealthClient(e.conn).Check(within(t), &healthpb.HealthCheckRequest{})
			return err == nil && (r.Status == healthpb.HealthCheckResponse_SERVING) == (leader != 0)
		})
	}
}

// transferringRaft knows no leader for a number of looks at its status.
type transferringRaft struct {
	Raft
	samples *atomic.Int64
}

func (r transferringRaft) Status() *proto.RaftStatus {
	s := r.Raft.Status()
	if r.samples.Add(-1) >= 0 {
		s.Leader = 0
	}
	return s
}

func TestRequireLeader_WaitsThroughATransfer(t *testing.T) {
	var samples atomic.Int64
	e := newReadyEdge(t, func(c *Config) { c.Raft = transferringRaft{c.Raft, &samples} })
	samples.Store(2)
	_, err := pb.NewKVClient(e.conn).Put(clientv3.WithRequireLeader(within(t)), &pb.PutRequest{Key: []byte("k")})
	if err != nil {
		t.Fatal(err)
	}
}

// laggingStore never catches up with the log.
type laggingStore struct{ Store }

func (laggingStore) WaitApplied(ctx context.Context, _ proto.Index) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestAlarmList_AnswersUnderOverloadButNotWithoutALeader(t *testing.T) {
	t.Parallel()
	e := newReadyEdge(t, func(c *Config) { c.Store = laggingStore{c.Store} })
	e.room.set(func() { e.room.state.Alarms = []*pb.AlarmMember{{MemberID: 7, Alarm: pb.AlarmType_NOSPACE}} })
	client := pb.NewMaintenanceClient(e.conn)
	for _, readErr := range []error{nil, raftactor.ErrTooManyRequests, raftactor.ErrDiskStalled} {
		e.room.set(func() { e.room.readErr = readErr })
		if r, err := client.Alarm(within(t), &pb.AlarmRequest{}); len(r.GetAlarms()) != 1 {
			t.Errorf("with read index error %v: %v, %v", readErr, r, err)
		}
	}
	e.room.set(func() { e.room.readErr, e.room.status.Leader = raftactor.ErrTimeout, 0 })
	_, err := client.Alarm(within(t), &pb.AlarmRequest{})
	wantStatus(t, err, codes.Unavailable, "etcdserver: request timed out")
}

func TestTimeToLive_DoesNotListStaleKeys(t *testing.T) {
	e := newReadyEdge(t, nil)
	e.room.set(func() { e.room.leases[1], e.room.readErr = 30, raftactor.ErrTimeout })
	client := pb.NewLeaseClient(e.conn)
	if _, err := client.LeaseTimeToLive(within(t), &pb.LeaseTimeToLiveRequest{ID: 1}); err != nil {
		t.Fatal(err)
	}
	_, err := client.LeaseTimeToLive(within(t), &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true})
	wantStatus(t, err, codes.Unavailable, "etcdserver: request timed out")
}
