//go:build slow

package clustercalls

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func waitPage(t *testing.T, m *clustertest.Member, path string, status int, text string) {
	t.Helper()
	harness.Eventually(t, clustertest.Timeout, fmt.Sprint(path, " on ", m), func() error {
		if got, body := harness.Page(t, m.URL+path); got != status || !strings.Contains(body, text) {
			return fmt.Errorf("got %d %q, want %d %q", got, body, status, text)
		}
		return nil
	})
}

func wantLive(t *testing.T, m *clustertest.Member) {
	t.Helper()
	if status, body := harness.Page(t, m.URL+"/livez"); status != http.StatusOK {
		t.Errorf("/livez on %s: %d %q", m, status, body)
	}
}

func waitHealth(t *testing.T, m *clustertest.Member, want healthpb.HealthCheckResponse_ServingStatus) {
	t.Helper()
	client := healthpb.NewHealthClient(m.Conn(t))
	clustertest.Retry(t, fmt.Sprint("gRPC health of ", m), func(ctx context.Context) error {
		r, err := client.Check(ctx, &healthpb.HealthCheckRequest{})
		if err == nil && r.Status != want {
			err = fmt.Errorf("got %v, want %v", r.Status, want)
		}
		return err
	})
}

// etcd-io/etcd#13340: a restart does not help a member without a quorum, so only its readiness fails.
func TestIsolatedLeaderIsLiveButNotReady(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Partitions: true})
	old := c.Leader(t)
	id := grant(t, old, 600)
	needsLeader := clientv3.WithRequireLeader(within(t))
	watch, err := old.API.Watch(needsLeader)
	must(t, err)
	wantRenewal(t, old, id, 600)

	c.Isolate(old)
	time.Sleep(500 * time.Millisecond) // half an election timeout: it still leads, but its last confirmation has expired
	_, err = renew(needsLeader, old, id)
	for status.Convert(err).Message() == "there is no connection available" { // for three timeouts, as clientv3 retries
		time.Sleep(100 * time.Millisecond)
		_, err = renew(needsLeader, old, id)
	}
	wantStatus(t, "renewal", err, rpctypes.ErrGRPCNoLeader)
	_, err = watch.Recv()
	wantStatus(t, "watch", err, rpctypes.ErrGRPCNoLeader)
	_, err = old.API.Put(needsLeader, &pb.PutRequest{Key: []byte("key")})
	wantStatus(t, "put", err, rpctypes.ErrGRPCNoLeader)
	wantLive(t, old)
	waitHealth(t, old, healthpb.HealthCheckResponse_NOT_SERVING)
	waitPage(t, old, "/health", http.StatusServiceUnavailable, "RAFT NO LEADER")
	waitPage(t, old, "/health?serializable=true", http.StatusOK, "true")
	waitPage(t, old, "/readyz", http.StatusServiceUnavailable, "[-]linearizable_read")
	for _, m := range c.Others(old) {
		wantLive(t, m)
		waitPage(t, m, "/readyz", http.StatusOK, "ok")
	}

	c.Heal()
	waitHealth(t, old, healthpb.HealthCheckResponse_SERVING)
	waitPage(t, old, "/readyz", http.StatusOK, "ok")
	clustertest.Retry(t, "raise NOSPACE", func(ctx context.Context) error {
		_, err := old.API.Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: old.ID,
			Alarm: pb.AlarmType_NOSPACE})
		return err
	})
	for _, m := range c.Members {
		waitPage(t, m, "/readyz/space", http.StatusServiceUnavailable, "NOSPACE")
		wantLive(t, m)
	}
}

func TestReadyz_WaitsUntilTheRunningVotersHaveConnected(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{})
	leader := c.Leader(t)
	moved, dead := c.Others(leader)[0], c.Others(leader)[1]
	id := moved.Status(t).Header.MemberId
	announce := func(url string) {
		clustertest.Retry(t, "update the peer URL", func(ctx context.Context) error {
			_, err := pb.NewClusterClient(leader.Conn(t)).MemberUpdate(ctx,
				&pb.MemberUpdateRequest{ID: id, PeerURLs: []string{strings.Replace(url, "127.0.0.1", "localhost", 1)}})
			return err
		})
	}
	moved.Terminate(t)
	announce("http://" + harness.FreeAddress(t)) // as if the name still led to an old address
	moved.Start(t)
	waitPage(t, moved, "/readyz?exclude=peers", http.StatusOK, "ok")
	waitPage(t, moved, "/readyz", http.StatusServiceUnavailable, "has not connected to this member yet")
	waitHealth(t, moved, healthpb.HealthCheckResponse_SERVING)

	dead.Kill(t)
	announce(moved.PeerURL)
	waitPage(t, moved, "/readyz", http.StatusOK, "ok")
}
