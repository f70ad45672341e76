//go:build compat

package mirror

import (
	"testing"

	"troupe/integration/harness"
)

func TestMirror_WithEtcdOnEitherSide(t *testing.T) {
	t.Parallel()
	for name, check := range map[string]func(t *testing.T, from, to harness.Kind){
		"Replay": checkReplay, "LargeValues": checkLargeValues, "Faults": checkFaults,
		"FullTransaction": checkFullTransaction, "Running": checkRunning, "Neighbours": checkNeighbours,
		"CompactedDeletions": checkCompactedDeletions,
	} {
		t.Run(name+"FromEtcd", func(t *testing.T) { check(t, harness.Etcd, harness.Troupe) })
		t.Run(name+"ToEtcd", func(t *testing.T) { check(t, harness.Troupe, harness.Etcd) })
		t.Run(name+"BetweenEtcds", func(t *testing.T) { check(t, harness.Etcd, harness.Etcd) })
	}
}
