//go:build slow

package restarts

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestOneAddress_ClientsLeaveAnIsolatedMember(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd keeps such clients")
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Partitions: true})
	m, ctx := c.Members[0], harness.Context(t, clustertest.Timeout)
	var backend atomic.Pointer[clustertest.Member] // as in a TCP balancer, it only steers new connections
	backend.Store(m)
	cfg := clientv3.Config{Endpoints: []string{m.URL}, DialOptions: []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(backend.Load().URL, "http://"))
		})}}
	writer, holder := connect(t, cfg), connect(t, cfg)
	lease, err := holder.Grant(ctx, 30)
	must(t, err)
	renewals, err := holder.KeepAlive(ctx, lease.ID)
	must(t, err)
	<-renewals
	watch := writer.Watch(ctx, "key", clientv3.WithCreatedNotify())
	<-watch

	c.Isolate(m)
	backend.Store(c.Members[1])
	awaitHealth(t, false, m)
	clustertest.Retry(t, "a put through another member", func(ctx context.Context) error {
		_, err := writer.Put(ctx, "key", "value")
		return err
	})
	renewal := <-renewals
	for renewal != nil && renewal.MemberId == m.ID {
		renewal = <-renewals
	}
	if renewal == nil {
		t.Error("the lease was lost")
	}
	c.Heal()
	if response := <-watch; len(response.Events) == 0 {
		t.Errorf("the watch on the old connection did not survive: %v", response.Err())
	}
}
