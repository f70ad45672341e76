//go:build compat

package troupectl

import (
	"testing"

	"troupe/integration/harness"
)

func etcdctl(t *testing.T, endpoints ...string) tool {
	c := troupectl(t, endpoints...)
	c.path = harness.Peer(t, "etcdctl")
	return c
}

func onBoth(t *testing.T, test func(*testing.T, harness.Kind)) {
	t.Parallel()
	for _, kind := range []harness.Kind{harness.Troupe, harness.Etcd} {
		t.Run(kind.String(), func(t *testing.T) {
			t.Parallel()
			test(t, kind)
		})
	}
}

func TestTLSOnEtcd(t *testing.T) { checkTLS(t, harness.Etcd) }

func TestAuthOnEtcd(t *testing.T) { checkAuth(t, harness.Etcd) }

func TestWatchFailoverOnEtcd(t *testing.T) { checkWatchFailover(t, harness.Etcd) }

func TestWatchReportsCompactionDuringAnOutageOnEtcd(t *testing.T) {
	checkWatchCompaction(t, harness.Etcd)
}
