//go:build long

package restarts

import (
	"flag"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

var withEtcd = flag.Bool("restarts.etcd", true, "also count the failures of an etcd cluster")

// The test only logs etcd's failures, for comparison.
func TestRollingRestart_OfEtcd(t *testing.T) {
	if !*withEtcd {
		t.Skip("-restarts.etcd is off")
	}
	roll(t, clustertest.Options{Kinds: clustertest.Of(3, harness.Etcd)})
}
