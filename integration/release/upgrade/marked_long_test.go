//go:build long

package upgrade

import (
	"testing"

	"troupe/integration/harness"
)

// A leader of 0.5.0 drops marked proposals, so an upgraded follower must not mark them.
func TestUpgradeFrom05_HealsAndArchivesAcrossVersions(t *testing.T) {
	t.Parallel()
	upgradeAndHeal(t, harness.Release05)
}
