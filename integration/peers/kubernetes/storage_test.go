package kubernetes

import (
	"testing"

	"k8s.io/apiserver/pkg/features"
	"k8s.io/apiserver/pkg/storage"
	etcdfeature "k8s.io/apiserver/pkg/storage/feature"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	"k8s.io/component-base/featuregate"
	featuregatetesting "k8s.io/component-base/featuregate/testing"

	"troupe/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// TestStore runs the suite on the etcd3 store, with Kubernetes' default feature gates.
func TestStore(t *testing.T) {
	for _, test := range suite {
		if test.notOnStore == "" {
			run(t, test, newStoreFixture)
		}
	}
	// Kubernetes silently falls back to Range, so the tests would also pass on a server without RangeStream.
	t.Cleanup(func() {
		if !etcdfeature.DefaultFeatureSupportChecker.Supports(storage.RangeStream) {
			t.Error("Kubernetes found that the server lacks RangeStream")
		}
	})
}

// TestStoreWithoutRangeStream lists in pages, as Kubernetes does before 1.37.
func TestStoreWithoutRangeStream(t *testing.T) {
	turnOff(t, features.EtcdRangeStream)
	for _, test := range suite {
		if test.alsoPaged {
			run(t, test, newStoreFixture)
		}
	}
}

// TestWatchCache runs the suite through the watch cache, whose consistent reads depend on progress notifications.
func TestWatchCache(t *testing.T) {
	for _, test := range suite {
		if test.notOnCache == "" {
			run(t, test, newCacheFixture)
		}
	}
}

// run runs one test as a subtest, on a new fixture.
func run(t *testing.T, test storageTest, newFixture func(*testing.T, storageTest) *fixture) {
	t.Run(test.name(), func(t *testing.T) {
		if test.gateOff != "" {
			turnOff(t, test.gateOff)
		} else if !test.alone {
			t.Parallel()
		}
		newFixture(t, test).call(t, test)
	})
}

func turnOff(t *testing.T, gate featuregate.Feature) {
	featuregatetesting.SetFeatureGateDuringTest(t, utilfeature.DefaultFeatureGate, gate, false)
}

func enabled(gate featuregate.Feature) bool { return utilfeature.DefaultFeatureGate.Enabled(gate) }
