package admission

import "testing"

// Idle and silent connections have no timeout, so only their limits keep descriptors free for clients and the WAL.
func TestLimits_IdleConnectionsCannotTakeAllDescriptors(t *testing.T) {
	for _, descriptors := range []int64{512, 1024, 4096, 1 << 20} {
		var g Gateway
		g.setLimits(descriptors)
		if l := &g.Limits; l.JSON.Max+l.HTTP.Max+l.Pending > descriptors-descriptorsReserved {
			t.Errorf("of %d descriptors, JSON gets %d, HTTP %d and silent connections %d", descriptors, l.JSON.Max,
				l.HTTP.Max, l.Pending)
		}
	}
}
