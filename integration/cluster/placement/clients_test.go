//go:build slow

package placement

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const stayLine = "keeping leadership while this member has most of the client calls"

// keepCalling makes a call every 20 ms until stop is called or the test ends. The calls may fail.
func keepCalling(t *testing.T, call func(context.Context)) (stop func()) {
	ctx, stop := context.WithCancel(t.Context())
	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	calls.Go(func() {
		for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
			attempt, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			call(attempt)
			cancel()
		}
	})
	return stop
}

func puts(m *clustertest.Member) func(context.Context) {
	return func(ctx context.Context) { _, _ = m.API.Put(ctx, &pb.PutRequest{Key: []byte("key")}) }
}

// stay is a cluster whose busy leader has decided to stay, although it is cut from a follower that is only probed.
type stay struct {
	leader, cutOff, third *clustertest.Member
	stopLoad              func()
}

func startStay(t *testing.T) stay {
	c := clustertest.Start(t, clustertest.Options{Partitions: true})
	leader := c.Leader(t)
	s := stay{leader, c.Others(leader)[0], c.Others(leader)[1], keepCalling(t, puts(leader))}
	health := healthpb.NewHealthClient(s.cutOff.Conn(t))
	keepCalling(t, func(ctx context.Context) {
		_, _ = health.Check(ctx, &healthpb.HealthCheckRequest{})
		_, _ = s.cutOff.API.Status(ctx, &pb.StatusRequest{})
		_, _ = s.cutOff.API.MemberList(ctx, &pb.MemberListRequest{})
		_, _ = s.cutOff.API.Range(ctx, &pb.RangeRequest{Key: []byte("health")})
	})
	c.Cut(leader, s.cutOff)
	c.Cut(s.cutOff, leader)
	if !leader.Log().Wait(harness.Context(t, clustertest.Timeout), stayLine) {
		t.Fatalf("the leader does not say that it stays:\n%s", leader.Log().Tail(20))
	}
	return s
}

func TestCutLink_ABusyLeaderStaysUntilMovingHelpsClients(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd's leader stays")
	t.Parallel()
	for name, change := range map[string]func(*testing.T, stay){
		"the leader gets idle": func(_ *testing.T, s stay) { s.stopLoad() },
		"a follower gets more calls": func(t *testing.T, s stay) {
			for range 3 {
				keepCalling(t, puts(s.third))
			}
		},
		"the cut-off voter refuses a call": func(t *testing.T, s stay) {
			ctx := metadata.AppendToOutgoingContext(harness.Context(t, clustertest.Timeout),
				rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
			puts(s.cutOff)(ctx)
		},
		"the cut-off voter gets a watch": func(t *testing.T, s stay) {
			_, err := s.cutOff.API.Watch(t.Context())
			must(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStay(t)
			if n := transfers(t, "reach", s.leader); n != 0 {
				t.Fatalf("%v transfers before the change", n)
			}
			change(t, s)
			awaitLeader(t, s.third, s.leader, s.cutOff, s.third)
			if n := strings.Count(strings.Join(s.leader.Log().Lines(), "\n"), stayLine); n != 1 {
				t.Errorf("the stay was logged %d times", n)
			}
		})
	}
}
