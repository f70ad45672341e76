//go:build slow

package daemon

import (
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestDaemon_ShowsTheQueuesThatAreNoMailboxes(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd has no actors")
	_, page := harness.Start(t, harness.Options{}).Page(t, "/debug/actors?format=json")
	for name := range strings.FieldsSeq(`commit wal_space read_index cluster_change leader_reply renewal handshake_slot
		snapshot_slot readiness quorum`) {
		if !strings.Contains(page, `"awaiting_`+name+`"`) {
			t.Errorf("%s is missing", name)
		}
	}
}
