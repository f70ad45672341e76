//go:build long

package upgrade

import (
	"testing"

	"troupe/integration/harness"
)

// Members of 0.4.0 begin the restored cluster's chain without recording an owner.
func TestUpgradeFrom04_RestoresMidwayAndGoesOnArchiving(t *testing.T) {
	t.Parallel()
	restoreMidway(t, harness.Release04)
}
