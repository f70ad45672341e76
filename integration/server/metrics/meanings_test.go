//go:build slow

package metrics

import (
	"fmt"
	"net"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// writeAtOnce puts with that many clients at a time.
func writeAtOnce(t *testing.T, kv pb.KVClient, clients int) {
	t.Helper()
	ctx := harness.Context(t, 2*limit)
	failed := make(chan error, clients)
	for i := range clients {
		go func() {
			_, err := kv.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, i), Value: []byte("v")})
			failed <- err
		}()
	}
	for range clients {
		if err := <-failed; err != nil {
			t.Fatalf("put: %v", err)
		}
	}
}

// TestMetrics_OneSlowApplyIsNotItsNeighbours: entries that are applied together have a time each.
func TestMetrics_OneSlowApplyIsNotItsNeighbours(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "it applies several entries at once")
	s := harness.Start(t, harness.Options{Args: []string{"--warning-apply-duration", "1h"}})
	writeAtOnce(t, pb.NewKVClient(s.Conn(t)), 50)
	if n, found := scrape(t, s).values["etcd_server_slow_apply_total"]; n != 0 || !found {
		t.Errorf("%v requests were slower than an hour (the metric exists: %t)", n, found)
	}
}

// TestMetrics_DescriptorsAreCounted: an operator sees the limit coming.
func TestMetrics_DescriptorsAreCounted(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd counts its descriptors once in ten minutes")
	const sockets = 100
	const transient = 10 // descriptors of the start that the first scrape may still count
	s := harness.Start(t, harness.Options{})
	before := scrape(t, s)
	if before.values["os_fd_limit"] != before.values["process_max_fds"] {
		t.Errorf("a limit of %v descriptors, the process may have %v", before.values["os_fd_limit"],
			before.values["process_max_fds"])
	}
	for range sockets + transient {
		c, err := net.Dial("tcp", s.Endpoint())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	harness.Eventually(t, limit, "the sockets are counted", func() error {
		if n := scrape(t, s).values["os_fd_used"] - before.values["os_fd_used"]; n < sockets {
			return fmt.Errorf("%v more descriptors", n)
		}
		return nil
	})
}
