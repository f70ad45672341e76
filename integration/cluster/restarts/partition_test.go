//go:build slow

package restarts

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/cmd/clientconfig"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func awaitHealth(t *testing.T, serving bool, members ...*clustertest.Member) {
	t.Helper()
	for _, m := range members {
		client := healthpb.NewHealthClient(m.Conn(t))
		clustertest.Retry(t, fmt.Sprint("gRPC health of ", m), func(ctx context.Context) error {
			r, err := client.Check(ctx, &healthpb.HealthCheckRequest{})
			if err == nil && (r.Status == healthpb.HealthCheckResponse_SERVING) != serving {
				err = errors.New(r.Status.String())
			}
			return err
		})
	}
}

// pinnedClient knows all endpoints, but has its keepalive stream and its watch on one member.
type pinnedClient struct {
	*clientv3.Client
	renewals <-chan *clientv3.LeaseKeepAliveResponse
	watch    clientv3.WatchChan
}

// pin opens the streams on the only endpoint of cfg, then adds the other endpoints.
func pin(t *testing.T, c *clustertest.Cluster, cfg clientv3.Config) pinnedClient {
	ctx := harness.Context(t, clustertest.Timeout)
	p := pinnedClient{Client: connect(t, cfg)}
	lease, err := p.Grant(ctx, 10)
	must(t, err)
	p.renewals, err = p.KeepAlive(ctx, lease.ID)
	must(t, err)
	if <-p.renewals == nil {
		t.Fatal("the lease was never renewed")
	}
	p.watch = p.Watch(clientv3.WithRequireLeader(ctx), "unused", clientv3.WithCreatedNotify())
	if response := <-p.watch; !response.Created {
		t.Fatalf("the watch was not created: %v", response.Err())
	}
	p.SetEndpoints(endpoints(c)...)
	return p
}

// wantMoved requires that the watch ends, and that reads and renewals go on without the member.
func (p pinnedClient) wantMoved(t *testing.T, from *clustertest.Member) {
	t.Helper()
	if response := <-p.watch; !errors.Is(response.Err(), rpctypes.ErrNoLeader) {
		t.Errorf("the watch ended with %v", response.Err())
	}
	for range 3 {
		_, err := p.Get(harness.Context(t, clustertest.Timeout), "key")
		must(t, err)
	}
	for renewal := range p.renewals {
		if renewal.MemberId != from.ID {
			return
		}
	}
	t.Error("the lease was lost")
}

// etcd-io/etcd#8660 and tikv/pd#9020.
func TestClientsLeaveAMemberWithoutQuorum(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd's health service ignores partitions")
	t.Parallel()
	type member = *clustertest.Member
	isolate := func(c *clustertest.Cluster, m, _ member) { c.Isolate(m) }
	for _, partition := range []struct {
		name  string
		leads bool
		cut   func(c *clustertest.Cluster, m, leader member)
	}{
		{"isolated follower", false, isolate},
		{"follower cut from the leader", false, func(c *clustertest.Cluster, m, leader member) {
			c.Cut(m, leader)
			c.Cut(leader, m)
		}},
		{"follower that only hears the leader", false, (*clustertest.Cluster).Cut},
		{"isolated leader", true, isolate},
	} {
		t.Run(partition.name, func(t *testing.T) {
			t.Parallel()
			c := clustertest.Start(t, clustertest.Options{Partitions: true})
			leader := c.Others(c.Leader(t))[0]
			c.MoveLeader(t, leader) // for the next minute it does not hand over to the member that reaches both others
			m := leader
			if !partition.leads {
				m = c.Others(leader)[0]
			}
			plain := pin(t, c, clientv3.Config{Endpoints: []string{m.URL}})
			checked := pin(t, c, clientconfig.HealthChecked(m.URL))
			partition.cut(c, m, leader)
			began := time.Now()
			awaitHealth(t, false, m)
			t.Log("NOT_SERVING after", time.Since(began))
			plain.wantMoved(t, m)
			checked.wantMoved(t, m)
			for range 6 { // writes are not retried, so this fails if one reaches the member
				_, err := checked.Put(harness.Context(t, clustertest.Timeout), "key", "value")
				must(t, err)
			}
			c.Heal()
			began = time.Now()
			awaitHealth(t, true, c.Members...)
			t.Log("SERVING after", time.Since(began))
		})
	}
}

func TestLostQuorum_ClientsWaitWithoutSpinning(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd's health service ignores partitions")
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{})
	m := c.Members[0]
	ctx := harness.Context(t, clustertest.Timeout)
	client := connect(t, clientv3.Config{Endpoints: []string{m.URL}})
	lease, err := client.Grant(ctx, 600)
	must(t, err)
	_, err = client.KeepAlive(ctx, lease.ID)
	must(t, err)
	watch := client.Watch(ctx, "key", clientv3.WithRev(lease.Revision+1))
	for _, other := range c.Others(m) {
		other.Kill(t)
	}
	awaitHealth(t, false, m)

	began, before := time.Now(), m.Metric(t, "grpc_server_started_total")
	if _, err := client.Get(harness.Context(t, 3*time.Second/2), "key"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("linearizable read: %v", err)
	}
	calls := m.Metric(t, "grpc_server_started_total") - before
	if rate := calls / time.Since(began).Seconds(); rate > 10 {
		t.Errorf("the client made %.0f calls per second", rate)
	}
	_, err = client.Get(ctx, "key", clientv3.WithSerializable())
	must(t, err)

	c.Start(t)
	awaitHealth(t, true, m)
	_, err = client.Put(ctx, "key", "value", clientv3.WithLease(lease.ID))
	must(t, err)
	if response := <-watch; len(response.Events) != 1 {
		t.Errorf("the watch did not survive: %v", response.Err())
	}
}
