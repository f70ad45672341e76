//go:build slow

package quickstart

import (
	"testing"

	"troupe/integration/harness"
)

func TestSelfHealingGuide(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "--initial-cluster-state=auto")
	sh, move := startSites(t)
	blocks := guideBlocks(t, "clustering.md", "Self-healing")
	if len(blocks) != 1 {
		t.Fatalf("the guide has %d code blocks, but the test knows 1", len(blocks))
	}
	sh.enter(t, "export TROUPE_LEARNER_PROMOTE_AFTER=1s")
	sh.enter(t, move(blocks[0]), "waiting for m4", `started +m5 .* false\n`)
}
