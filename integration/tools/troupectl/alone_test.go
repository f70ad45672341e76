//go:build slow

package troupectl

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/proto"
)

func withPassword(ctx context.Context, user, password string) context.Context {
	return metadata.NewOutgoingContext(ctx, metadata.Pairs(proto.UserMetadata, user, proto.PasswordMetadata, password))
}

func wantRefusal(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// etcd-io/etcd#13524.
func TestMemberRestartedWithoutQuorum(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd answers nothing until it has a quorum")
	c := clustertest.Start(t, clustertest.Options{Partitions: true,
		Args: []string{"--bcrypt-cost=4", "--heartbeat-interval=50", "--election-timeout=500"}})
	m, ctx := c.Others(c.Leader(t))[0], harness.Context(t, 5*waitTimeout)
	_, errUser := m.API.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "guest", Password: "secret"})
	_, errPut := m.API.Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: []byte("kept")})
	must(t, errors.Join(errUser, errPut))
	c.EnableAuth(t)
	asRoot, asGuest := withPassword(ctx, "root", clustertest.RootPassword), withPassword(ctx, "guest", "secret")
	read := &pb.RangeRequest{Key: []byte("k"), Serializable: true}
	_, err := m.API.Range(asRoot, read)
	wantRefusal(t, "a password while logins work", err, rpctypes.ErrGRPCUserEmpty)

	m.Terminate(t)
	c.Isolate(m)
	m.Launch(t)
	clustertest.Retry(t, "a serializable read", func(ctx context.Context) error {
		_, err := m.API.Range(withPassword(ctx, "root", clustertest.RootPassword), read)
		return err
	})
	_, err = m.API.Range(clustertest.WithToken(ctx, ""), read)
	wantRefusal(t, "anonymous read", err, rpctypes.ErrGRPCUserEmpty)
	_, err = m.API.Range(asGuest, read)
	wantRefusal(t, "read without permission", err, rpctypes.ErrGRPCPermissionDenied)
	health, err := healthpb.NewHealthClient(m.Conn(t)).Check(ctx, &healthpb.HealthCheckRequest{})
	code, _ := harness.Page(t, m.URL+"/readyz")
	if err != nil || health.Status != healthpb.HealthCheckResponse_NOT_SERVING || code == http.StatusOK {
		t.Errorf("gRPC health %v, %v; /readyz %d", health, err, code)
	}

	ctl := troupectl(t, m.URL).with("ETCDCTL_USER=root:" + clustertest.RootPassword)
	backup := filepath.Join(t.TempDir(), "db")
	matches(t, ctl.ok(t, "status"), m.Name+` .* no quorum\n`)
	// Scripts raise the timeout for the download. The wait for a quorum still ends after 15 s.
	matches(t, ctl.run(t, "snapshot", "save", backup, "--command-timeout=1h").Stderr, "add --stale")
	ctl.ok(t, "snapshot", "save", backup, "--stale")
	wantNoSnapshot(asRoot, t, m)
	voter := c.Others(m)[0]
	both := troupectl(t, m.URL+","+voter.URL).with("ETCDCTL_USER=root:" + clustertest.RootPassword)
	matches(t, both.ok(t, "snapshot", "save", backup, "--stale", "-w", "json"), voter.URL)
	troupectl(t, m.URL).fails(t, "authentication failed", "status", "--user=root:secret")
	matches(t, troupectl(t, m.URL).run(t, "snapshot", "save", backup, "--stale", "--user=guest:secret").Stderr,
		"permission denied")
	matches(t, ctl.run(t, "doctor", "--sample=1ms").Stdout, m.Name+`.* has no leader, although the cluster has one`)
	wantSentElsewhere(t, c)
	c.Heal()
	m.WaitReady(t)
	matches(t, ctl.ok(t, "get", "k"), "kept")
}

func TestSnapshotSave_TakesALearnerOnlyAsStale(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	learner := clustertest.Start(t, clustertest.Options{}).AddLearner(t, harness.Troupe)
	ctl, backup := troupectl(t, learner.URL), filepath.Join(t.TempDir(), "db")
	matches(t, ctl.run(t, "snapshot", "save", backup).Stderr, "not supported for learner")
	matches(t, ctl.run(t, "snapshot", "save", backup, "--stale").Stdout, "Snapshot saved")
}

// wantNoSnapshot asks as etcdctl does.
func wantNoSnapshot(ctx context.Context, t *testing.T, m *clustertest.Member) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	stream, err := pb.NewMaintenanceClient(m.Conn(t)).Snapshot(ctx, &pb.SnapshotRequest{})
	if err == nil {
		_, err = stream.Recv()
	}
	if err == nil {
		t.Error("a member without a quorum since its start gives a snapshot")
	}
}

// wantSentElsewhere requires that a client with default options and all endpoints fails no call.
func wantSentElsewhere(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	config := clientv3.Config{Logger: zap.NewNop(), Username: "root", Password: clustertest.RootPassword}
	for _, m := range c.Members {
		config.Endpoints = append(config.Endpoints, m.URL)
	}
	client, err := clientv3.New(config)
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	for range 3 {
		_, errPut := client.Put(harness.Context(t, waitTimeout), "other", "v")
		_, errGet := client.Get(harness.Context(t, waitTimeout), "other")
		must(t, errors.Join(errPut, errGet))
	}
}
