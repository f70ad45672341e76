//go:build long

package replication

import (
	"flag"
	"testing"

	"troupe/integration/harness"
)

// The default is a minute at 18 MB/s, and takes 7 GB of disk.
var catchUpMegabytes = flag.Int("catchup.megabytes", 1080, "what a member misses in the long catch-up tests")

// explicitSize is the default size, kept whatever share of the disk is available.
const explicitSize = "--wal-catchup-bytes=4294967296"

func TestCatchUpLong_AReturningMemberNeedsNoSnapshot(t *testing.T) {
	returnsWithoutASnapshot(t, harness.Troupe, *catchUpMegabytes, explicitSize)
}

func TestCatchUpLong_ANewMemberNeedsOneSnapshotOnASlowLink(t *testing.T) {
	joinsWithOneSnapshot(t, harness.Troupe, 100, *catchUpMegabytes, explicitSize)
}
