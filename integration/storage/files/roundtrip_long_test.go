//go:build long

package files

import (
	"testing"

	"troupe/integration/harness"
)

func TestRoundTrips_ThroughATroupeWithoutChecksums(t *testing.T) {
	t.Parallel()
	harness.RequireRelease(t, harness.Release04)
	makeRoundTrips(t, harness.Release04)
}
