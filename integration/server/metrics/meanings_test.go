//go:build slow

package metrics

import (
	"fmt"
	"net"
	"testing"

	"troupe/integration/harness"
)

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
