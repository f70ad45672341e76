//go:build slow

package diskfull

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func succeed(t *testing.T, what string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

func awaitHealth(t *testing.T, m *clustertest.Member, service string, want healthpb.HealthCheckResponse_ServingStatus) {
	t.Helper()
	client := healthpb.NewHealthClient(m.Conn(t))
	clustertest.Retry(t, "gRPC health "+want.String(), func(ctx context.Context) error {
		r, err := client.Check(ctx, &healthpb.HealthCheckRequest{Service: service})
		if err == nil && r.Status != want {
			err = errors.New(r.Status.String())
		}
		return err
	})
}

// etcd exits when its disk is full, so that a client with default options moves to the other members.
func TestFollower_WithAFullDiskSendsItsClientsAway(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd ends when its disk is full")
	mount := smallDisk(t, "size=400m")
	empty := fill(t, mount, 90<<20)
	c := clustertest.New(t, clustertest.Options{Args: []string{"--bcrypt-cost=4"}, SoundFiles: true})
	full := c.Members[2]
	full.SetArgs("--data-dir=" + filepath.Join(mount, "data"))
	c.Start(t)
	c.MoveLeader(t, c.Members[0])
	c.EnableAuth(t)
	ctx := harness.Context(t, 2*clustertest.Timeout)
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{full.URL}, Logger: zap.NewNop(),
		Username: "root", Password: clustertest.RootPassword})
	succeed(t, "connect", err)
	t.Cleanup(func() { _ = client.Close() })
	lease, err := client.Grant(ctx, 10)
	succeed(t, "grant", err)
	renewals, err := client.KeepAlive(ctx, lease.ID)
	succeed(t, "keep alive", err)
	<-renewals
	var watches []clientv3.WatchChan
	for _, ctx := range []context.Context{ctx, clientv3.WithRequireLeader(ctx)} {
		watch := client.Watch(ctx, "watched", clientv3.WithCreatedNotify())
		<-watch
		watches = append(watches, watch)
	}
	client.SetEndpoints(c.Members[0].URL, c.Members[1].URL, full.URL)

	value := strings.Repeat("v", 1<<20)
	for range 70 {
		_, err := client.Put(ctx, "large", value)
		succeed(t, "put", err)
	}
	for range 6 {
		_, errGet := client.Get(ctx, "watched")
		_, errTxn := client.Txn(ctx).Then(clientv3.OpGet("watched")).Commit()
		_, errPut := client.Put(ctx, "watched", "v", clientv3.WithLease(lease.ID))
		succeed(t, "get, transaction and put", errors.Join(errGet, errTxn, errPut))
	}
	awaitHealth(t, full, "", healthpb.HealthCheckResponse_NOT_SERVING)
	awaitHealth(t, full, "liveness", healthpb.HealthCheckResponse_SERVING)
	if code, body := harness.Page(t, full.URL+"/readyz"); code == http.StatusOK || !strings.Contains(body, "keep up") {
		t.Errorf("/readyz: %d %s", code, body)
	}
	for _, watch := range watches {
		if r := <-watch; len(r.Events) == 0 {
			t.Errorf("the watch has not moved: %v", r.Err())
		}
	}
	for moved := false; !moved; {
		r := <-renewals
		if r == nil {
			t.Fatal("the lease was lost")
		}
		moved = r.MemberId != full.ID
	}
	empty()
	awaitHealth(t, full, "", healthpb.HealthCheckResponse_SERVING)
	c.Converge(t)
}
