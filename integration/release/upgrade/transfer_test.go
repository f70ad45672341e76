//go:build slow

package upgrade

import (
	"path/filepath"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// transferredKind is the fixture of a member whose archive now belongs to the cluster nextOwner.
const (
	transferredKind = "transferred"
	nextOwner       = "abcdef"
)

func writeTransferred(t *testing.T, release string) {
	c := newContinuous(t, t.TempDir(), plainKind, releasedTroupectl())
	m := c.Members[0]
	c.start(t)
	writeKeys(t, m, 1)
	c.awaitSpan(t, revision(t, m), 1)
	m.Terminate(t)
	_, err := c.backup(t, "transfer", "--to", nextOwner, "--force")
	must(t, err)
	c.store(t, filepath.Join(release, transferredKind+".zip"))
}

func TestTransfer_StillKeepsTheDismissedClusterFromWriting(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{transferredKind}, func(t *testing.T, _, root, _ string) {
		c := newContinuous(t, root, plainKind, harness.TroupeCtlPath(t))
		m, before := c.Members[0], c.objects(t)
		listed, err := c.backup(t, "list")
		must(t, err)
		if owner := decode[timelineFields](t, listed).Owner; owner != nextOwner {
			t.Errorf("the owner is %q, want %s", owner, nextOwner)
		}
		c.start(t)
		if !m.Log().Wait(harness.Context(t, clustertest.Timeout), "the backup belongs to another cluster") {
			t.Errorf("%s has not noticed the transfer", m)
		}
		m.Terminate(t)
		if after := c.objects(t); len(after) != len(before) {
			t.Errorf("the archive had %d objects, and has %d", len(before), len(after))
		}
	})
}
