//go:build slow

package continuousbackup

import (
	"flag"
	"testing"

	"troupe/integration/harness"
)

var (
	seed     = flag.Uint64("archive.seed", 1, "seed of the load and of the choice of revisions")
	restores = flag.Int("archive.restores", 4, "restores to random revisions on each store")
)

func TestMain(m *testing.M) { harness.Main(m) }
