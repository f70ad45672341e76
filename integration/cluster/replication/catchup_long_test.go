//go:build long

package replication

import (
	"flag"
	"testing"

	"troupe/integration/harness"
)

// The default is a minute at 18 MB/s, and takes 7 GB of disk.
var catchUpMegabytes = flag.Int("catchup.megabytes", 1080, "what a member misses in the long catch-up tests")

func TestCatchUpLong_AReturningMemberNeedsNoSnapshot(t *testing.T) {
	returnsWithoutASnapshot(t, harness.Troupe, *catchUpMegabytes)
}

func TestCatchUpLong_ANewMemberNeedsOneSnapshotOnASlowLink(t *testing.T) {
	joinsWithOneSnapshot(t, harness.Troupe, 100, *catchUpMegabytes)
}
