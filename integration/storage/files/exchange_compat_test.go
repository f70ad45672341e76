//go:build compat

package files

import (
	"testing"

	"troupe/integration/harness"
)

func TestFiles_EtcdServesWhatTroupeWroteAndBack(t *testing.T) {
	t.Parallel()
	for _, how := range stops {
		t.Run(how.name, func(t *testing.T) { handOver(t, harness.Troupe, harness.Etcd, how, nil) })
		t.Run(how.name+" with snapshots", func(t *testing.T) {
			handOver(t, harness.Troupe, harness.Etcd, how, smallSnapshots)
		})
	}
}

func TestFiles_TroupeServesWhatEtcdWroteAndBack(t *testing.T) {
	t.Parallel()
	for _, how := range stops {
		t.Run(how.name, func(t *testing.T) { handOver(t, harness.Etcd, harness.Troupe, how, nil) })
		t.Run(how.name+" with snapshots", func(t *testing.T) {
			handOver(t, harness.Etcd, harness.Troupe, how, smallSnapshots)
		})
	}
}
