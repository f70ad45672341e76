//go:build compat

package failover

import (
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestKilledEtcdLeader_IsLeftToTheTimer(t *testing.T) {
	t.Parallel()
	kinds := []harness.Kind{harness.Etcd, harness.Troupe, harness.Troupe}
	killFirstAsLeader(t, clustertest.Options{Args: shortTimeout(), Kinds: kinds})
}
