//go:build compat

package clustercalls

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/proto"
)

// steady keeps a busy machine from causing elections, for tests whose calls must succeed at the first attempt.
const steady = "--election-timeout=4000"

// mixed has a follower of the other kind whoever leads.
var mixed = []harness.Kind{harness.Troupe, harness.Troupe, harness.Etcd}

// rpc is a call and what a voter answers.
type rpc struct {
	method  string
	request protobuf.Message
	err     error
	learner bool // a learner serves it too
}

// rpcs lists the calls of the KV, Watch, Lease, Cluster and Maintenance services, in an order in which they succeed.
func rpcs(leader *clustertest.Member, revision int64) []rpc {
	key := []byte("key")
	const lease, nobody = 77, 1
	return []rpc{
		{method: "Lease/LeaseGrant", request: &pb.LeaseGrantRequest{ID: lease, TTL: 600}},
		{method: "KV/Put", request: &pb.PutRequest{Key: key, Lease: lease}},
		{method: "KV/Range", request: &pb.RangeRequest{Key: key}},
		{method: "KV/Range", request: &pb.RangeRequest{Key: key, Serializable: true}, learner: true},
		{method: "KV/RangeStream", request: &pb.RangeRequest{Key: key}},
		{method: "KV/Txn", request: &pb.TxnRequest{Success: []*pb.RequestOp{
			{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}}}}},
		{method: "KV/DeleteRange", request: &pb.DeleteRangeRequest{Key: key}},
		{method: "KV/Compact", request: &pb.CompactionRequest{Revision: revision, Physical: true}},
		{method: "Watch/Watch", request: &pb.WatchRequest{
			RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: key}}}},
		{method: "Lease/LeaseKeepAlive", request: &pb.LeaseKeepAliveRequest{ID: lease}},
		{method: "Lease/LeaseTimeToLive", request: &pb.LeaseTimeToLiveRequest{ID: lease, Keys: true}},
		{method: "Lease/LeaseLeases", request: &pb.LeaseLeasesRequest{}},
		{method: "Lease/LeaseRevoke", request: &pb.LeaseRevokeRequest{ID: lease}},
		{method: "Cluster/MemberList", request: &pb.MemberListRequest{Linearizable: true}},
		{method: "Cluster/MemberUpdate", request: &pb.MemberUpdateRequest{ID: leader.ID, PeerURLs: []string{leader.PeerURL}}},
		{method: "Cluster/MemberAdd", request: &pb.MemberAddRequest{}, err: rpctypes.ErrGRPCMemberBadURLs},
		{method: "Cluster/MemberRemove", request: &pb.MemberRemoveRequest{ID: nobody}, err: rpctypes.ErrGRPCMemberNotFound},
		{method: "Cluster/MemberPromote", request: &pb.MemberPromoteRequest{ID: nobody}, err: rpctypes.ErrGRPCMemberNotFound},
		{method: "Cluster/MemberPromote", request: &pb.MemberPromoteRequest{ID: leader.ID},
			err: rpctypes.ErrGRPCMemberNotLearner},
		{method: "Maintenance/Alarm", request: &pb.AlarmRequest{}},
		{method: "Maintenance/Status", request: &pb.StatusRequest{}, learner: true},
		{method: "Maintenance/Hash", request: &pb.HashRequest{}},
		{method: "Maintenance/HashKV", request: &pb.HashKVRequest{}},
		{method: "Maintenance/Defragment", request: &pb.DefragmentRequest{}},
		{method: "Maintenance/Snapshot", request: &pb.SnapshotRequest{}, learner: true},
		{method: "Maintenance/Downgrade", request: &pb.DowngradeRequest{Version: "3.6"}},
	}
}

// call sends one request and reads the first response, whatever the kind of the method.
func call(ctx context.Context, conn *grpc.ClientConn, method string, request, response protobuf.Message) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		return err
	}
	if err := stream.SendMsg(request); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return stream.RecvMsg(response)
}

func TestMixedCluster(t *testing.T) {
	t.Parallel()
	c := clustertest.Grow(t, clustertest.Options{Kinds: mixed, Args: []string{steady}})
	troupe, etcd := c.Members[0], c.Members[2]
	for _, pair := range [][2]*clustertest.Member{{troupe, etcd}, {etcd, troupe}} {
		leader, follower := pair[0], pair[1]
		c.MoveLeader(t, leader)
		waitPage(t, leader, "/version", http.StatusOK, `"etcdcluster":"3.7.0"`)
		t.Run(leader.Kind.String()+" leads", func(t *testing.T) {
			t.Run("EveryCallOnEveryMember", func(t *testing.T) { everyCall(t, c, leader) })
			t.Run("LocksAndElections", func(t *testing.T) { locksAndElections(t, c) })
			t.Run("GrantIsRenewableAnywhere", func(t *testing.T) { leasesAcrossMembers(t, c) })
			t.Run("LearnerAndPromotion", func(t *testing.T) { learnerAndPromotion(t, c, leader, follower) })
		})
	}
	t.Run("LocalReadsUnderWriteLoad", func(t *testing.T) { localReadsUnderLoad(t, troupe) })
}

func everyCall(t *testing.T, c *clustertest.Cluster, leader *clustertest.Member) {
	for _, m := range c.Members {
		conn := m.Conn(t)
		for _, r := range rpcs(leader, put(t, m, "other", 0)) {
			err := call(within(t), conn, "/etcdserverpb."+r.method, r.request, &emptypb.Empty{})
			wantStatus(t, fmt.Sprint(r.method, " on ", m), err, r.err)
			// An etcd leader silently drops a membership change until it has applied the previous one, which a follower
			// may do first.
			if strings.HasPrefix(r.method, "Cluster/") {
				put(t, leader, "other", 0)
			}
		}
		if s := m.Status(t); s.Leader != leader.ID || s.Header.MemberId != m.ID || s.IsLearner || len(s.Errors) > 0 {
			t.Errorf("status of %s: %v", m, s)
		}
		if m != leader {
			_, err := m.API.MoveLeader(within(t), &pb.MoveLeaderRequest{TargetID: m.ID})
			wantStatus(t, fmt.Sprint("MoveLeader on ", m), err, rpctypes.ErrGRPCNotLeader)
		}
	}
	c.Converge(t)
}

// locksAndElections hands a lock and an election's result from each member to the next.
func locksAndElections(t *testing.T, c *clustertest.Cluster) {
	const lock, election = "/v3lockpb.Lock/", "/v3electionpb.Election/"
	ctx, name := within(t), []byte("name")
	for i, m := range c.Members {
		here, there := m.Conn(t), c.Members[(i+1)%len(c.Members)].Conn(t)
		var first, second proto.LockResponse
		must(t, call(ctx, here, lock+"Lock", &proto.LockRequest{Name: name}, &first))
		waited := make(chan error, 1)
		go func() { waited <- call(ctx, there, lock+"Lock", &proto.LockRequest{Name: name}, &second) }()
		waitKeys(t, m, "name/", 2)
		var unlocked proto.UnlockResponse
		must(t, call(ctx, here, lock+"Unlock", &proto.UnlockRequest{Key: first.Key}, &unlocked))
		must(t, <-waited)
		if second.Header.Revision < unlocked.Header.Revision {
			t.Errorf("locked at revision %d, before the unlock at %d", second.Header.Revision, unlocked.Header.Revision)
		}
		must(t, call(ctx, here, lock+"Unlock", &proto.UnlockRequest{Key: second.Key}, &unlocked))

		var won proto.CampaignResponse
		must(t, call(ctx, here, election+"Campaign", &proto.CampaignRequest{Name: name}, &won))
		proclaim := &proto.ProclaimRequest{Leader: won.Leader, Value: []byte(m.Name)}
		must(t, call(ctx, here, election+"Proclaim", proclaim, &emptypb.Empty{}))
		for _, method := range []string{"Leader", "Observe"} {
			var seen proto.LeaderResponse
			must(t, call(ctx, there, election+method, &proto.LeaderRequest{Name: name}, &seen))
			if string(seen.Kv.Value) != m.Name {
				t.Errorf("%s after a proclamation on %s: %v", method, m, &seen)
			}
		}
		must(t, call(ctx, there, election+"Resign", &proto.ResignRequest{Leader: won.Leader}, &emptypb.Empty{}))
	}
}

// leasesAcrossMembers changes a lease on one member and looks at it on another at once, for every pair.
func leasesAcrossMembers(t *testing.T, c *clustertest.Cluster) {
	for _, writer := range c.Members {
		for _, reader := range c.Others(writer) {
			for range 5 {
				id := grant(t, writer, 600)
				wantRenewal(t, reader, id, 600)
				put(t, writer, "leased", id)
				if r := timeToLive(t, reader, id); r.TTL <= 0 || r.GrantedTTL != 600 || len(r.Keys) != 1 ||
					string(r.Keys[0]) != "leased" || r.Header.MemberId != reader.ID {
					t.Fatalf("granted on %s, seen on %s as %v", writer, reader, r)
				}
				_, err := writer.API.LeaseRevoke(within(t), &pb.LeaseRevokeRequest{ID: id})
				must(t, err)
				if r := timeToLive(t, reader, id); r.TTL != -1 {
					t.Fatalf("revoked on %s, seen on %s as %v", writer, reader, r)
				}
				wantRenewal(t, reader, id, 0)
			}
		}
	}
}

func learnerAndPromotion(t *testing.T, c *clustertest.Cluster, leader, follower *clustertest.Member) {
	voters := c.Others()
	learner := c.NewMember(t, harness.Troupe)
	c.Announce(t, learner, true)
	c.Converge(t)
	promote := &pb.MemberPromoteRequest{ID: learner.ID}
	for _, m := range voters {
		_, err := m.API.MemberPromote(within(t), promote)
		wantStatus(t, fmt.Sprint("early promotion on ", m), err, rpctypes.ErrGRPCLearnerNotReady)
	}
	learner.Start(t)
	conn := learner.Conn(t)
	for _, r := range rpcs(leader, 1) {
		if !r.learner {
			r.err = rpctypes.ErrGRPCNotSupportedForLearner
		}
		err := call(within(t), conn, "/etcdserverpb."+r.method, r.request, &emptypb.Empty{})
		wantStatus(t, r.method+" on the learner", err, r.err)
	}
	waitHealth(t, learner, healthpb.HealthCheckResponse_SERVING)
	waitPage(t, learner, "/readyz", http.StatusServiceUnavailable, "[-]non_learner")
	wantLive(t, learner)

	var r *pb.MemberPromoteResponse
	harness.Eventually(t, clustertest.Timeout, "the learner catches up", func() (err error) {
		if r, err = follower.API.MemberPromote(within(t), promote); !errors.Is(err, rpctypes.ErrGRPCLearnerNotReady) {
			must(t, err)
		}
		return err
	})
	if len(r.Members) != len(voters)+1 || slices.ContainsFunc(r.Members, (*pb.Member).GetIsLearner) {
		t.Errorf("members after the promotion: %v", r.Members)
	}
	waitPage(t, learner, "/readyz", http.StatusOK, "ok")
	put(t, learner, "other", 0)
	c.Remove(t, learner)
}

func localReadsUnderLoad(t *testing.T, m *clustertest.Member) {
	ctx := within(t)
	var writers sync.WaitGroup
	var written atomic.Int64
	defer writers.Wait()
	for range 1000 {
		writers.Go(func() {
			for range 5 {
				switch _, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte("load")}); {
				case err == nil:
					written.Add(1)
				case !errors.Is(err, rpctypes.ErrGRPCRequestTooManyRequests):
					t.Errorf("put: %v", err)
					return
				}
			}
		})
	}
	harness.Eventually(t, clustertest.Timeout, "the load runs", func() error {
		if written.Load() == 0 {
			return errors.New("no put has succeeded")
		}
		return nil
	})
	for range 20 {
		_, err := m.API.Alarm(ctx, &pb.AlarmRequest{})
		must(t, err)
		_, err = m.API.MemberList(ctx, &pb.MemberListRequest{})
		must(t, err)
		s, err := m.API.Status(ctx, &pb.StatusRequest{})
		must(t, err)
		if s.RaftAppliedIndex > s.RaftIndex {
			t.Errorf("applied %d of %d committed entries", s.RaftAppliedIndex, s.RaftIndex)
		}
	}
}
