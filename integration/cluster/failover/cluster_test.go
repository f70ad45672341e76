//go:build slow

package failover

import (
	"context"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// startUntimed starts a cluster with the longest election timeout, 50 s, so that a slow machine causes no election.
func startUntimed(t *testing.T, size int, o clustertest.Options) *clustertest.Cluster {
	t.Helper()
	o.Kinds, o.Args = clustertest.Of(size, harness.Troupe), []string{"--election-timeout=50000"}
	c := clustertest.Grow(t, o)
	waitConnected(t, c)
	return c
}

// waitConnected waits until all members are connected to each other and have the same log.
func waitConnected(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	for _, m := range c.Members {
		waitMetric(t, m, float64(len(c.Members)-1), "etcd_network_active_peers")
	}
	writeThrough(t, c.Members...)
	c.Converge(t)
}

func waitMetric(t *testing.T, m *clustertest.Member, least float64, name string, labels ...string) {
	t.Helper()
	clustertest.Retry(t, name+" of "+m.String(), func(context.Context) error {
		if got := m.Metric(t, name, labels...); got < least {
			return fmt.Errorf("%g, want at least %g", got, least)
		}
		return nil
	})
}

func writeThrough(t *testing.T, members ...*clustertest.Member) {
	t.Helper()
	for _, m := range members {
		clustertest.Retry(t, "put through "+m.String(), func(ctx context.Context) error {
			_, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte(m.Name)})
			return err
		})
	}
}

const fastFailoversMetric = "troupe_raft_fast_failovers_total"

// fastFailovers returns how often, in total, the members gave up a leader without waiting for the election timeout.
func fastFailovers(t *testing.T, members []*clustertest.Member) (sum int) {
	t.Helper()
	for _, m := range members {
		sum += int(m.Metric(t, fastFailoversMetric))
	}
	return sum
}

// requireTerm fails if there has been an election since the term began.
func requireTerm(t *testing.T, c *clustertest.Cluster, term uint64) {
	t.Helper()
	for _, m := range c.Members {
		if got := m.Status(t).RaftTerm; got != term {
			t.Fatalf("%s went from term %d to %d", m, term, got)
		}
	}
}
