//go:build slow

package quota

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

func TestAutoDefrag_ShrinksTheFileUnderNoSpaceAndLeavesTheAlarm(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := newSide(t, harness.Troupe, quotaFlag, "--auto-defrag-percent=40")
	ctx := harness.Context(t, 4*limit)
	s.fillUp(t, oneKey)
	s.compactAll(ctx, t)
	s.has(t, "/metrics", "\ntroupe_store_auto_defragmentations_total{result=\"done\"} 1\n")
	s.says(t, "completed auto defragmentation")
	if got := s.alarms(ctx); !strings.Contains(got, "NOSPACE") {
		t.Errorf("alarms: %s", got)
	}
	s.alarm(ctx, clear, pb.AlarmType_NOSPACE, 0)
	if err := s.putValue(ctx, "a"); err != nil {
		t.Errorf("a put after the alarm: %v", err)
	}
}
