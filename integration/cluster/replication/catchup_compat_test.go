//go:build compat

package replication

import (
	"testing"

	"troupe/integration/harness"
)

func TestCatchUp_AReturningEtcdNeedsNoSnapshot(t *testing.T) {
	t.Parallel()
	returnsWithoutASnapshot(t, harness.Etcd, beyondMemory)
}

func TestCatchUp_ANewEtcdNeedsOneSnapshotOnASlowLink(t *testing.T) {
	t.Parallel()
	joinsWithOneSnapshot(t, harness.Etcd, beyondMemory, beyondMemory)
}

func TestCatchUp_AReturningEtcdStaysBelowTheQuota(t *testing.T) {
	t.Parallel()
	returnsBelowTheQuota(t, harness.Etcd)
}
