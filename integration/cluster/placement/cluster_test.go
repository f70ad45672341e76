//go:build slow

package placement

import (
	"context"
	"errors"
	"fmt"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const transfersMetric = "troupe_raft_placement_transfers_total"

// quick halves the default timeouts, and with them the time for which the leader observes a better voter.
var quick = []string{"--heartbeat-interval=50", "--election-timeout=500"}

func TestMain(m *testing.M) { harness.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// connect returns a client without options.
func connect(t *testing.T, members ...*clustertest.Member) *clientv3.Client {
	t.Helper()
	cfg := clientv3.Config{Logger: zap.NewNop()}
	for _, m := range members {
		cfg.Endpoints = append(cfg.Endpoints, m.URL)
	}
	client, err := clientv3.New(cfg)
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func awaitLeader(t *testing.T, want *clustertest.Member, witnesses ...*clustertest.Member) {
	t.Helper()
	for _, m := range witnesses {
		clustertest.Retry(t, fmt.Sprint(m, " follows ", want), func(context.Context) error {
			if leader := m.Status(t).Leader; leader != want.ID {
				return fmt.Errorf("its leader is %x", leader)
			}
			return nil
		})
	}
}

func awaitNotServing(t *testing.T, m *clustertest.Member) {
	t.Helper()
	client := healthpb.NewHealthClient(m.Conn(t))
	clustertest.Retry(t, fmt.Sprint(m, " notices that it is cut off"), func(ctx context.Context) error {
		r, err := client.Check(ctx, &healthpb.HealthCheckRequest{})
		if err == nil && r.Status == healthpb.HealthCheckResponse_SERVING {
			err = errors.New("it is serving")
		}
		return err
	})
}

func transfers(t *testing.T, reason string, members ...*clustertest.Member) (sum float64) {
	t.Helper()
	for _, m := range members {
		sum += m.Metric(t, transfersMetric, `reason="`+reason+`"`)
	}
	return sum
}
