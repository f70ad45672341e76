//go:build compat

package troupectl

import (
	"fmt"
	"path/filepath"
	"strings"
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

func TestVerifyAgreesWithEtcdutl(t *testing.T) {
	onBoth(t, func(t *testing.T, kind harness.Kind) {
		c, file := troupectl(t, single(t, kind).URL), filepath.Join(t.TempDir(), "db")
		for _, line := range []string{"put a 1", "put a 2", "put b 1", "del b", "put c 1", "del c", "put c 2"} {
			c.ok(t, strings.Fields(line)...)
		}
		c.ok(t, "snapshot", "save", file)
		theirs := strings.Split(tool{path: harness.Peer(t, "etcdutl")}.ok(t, "snapshot", "status", file), ", ")
		matches(t, c.ok(t, "snapshot", "verify", file),
			fmt.Sprintf("revision %s, .*, %s keys, hash %s\n", theirs[1], theirs[2], theirs[0]))
		for _, format := range []string{"simple", "json", "fields"} {
			status := []string{"snapshot", "status", file, "-w", format}
			equal(t, c.ok(t, status...), tool{path: harness.Peer(t, "etcdutl")}.ok(t, status...))
		}
	})
}

func TestAuthOnEtcd(t *testing.T) { checkAuth(t, harness.Etcd) }

func TestWatchFailoverOnEtcd(t *testing.T) { checkWatchFailover(t, harness.Etcd) }

func TestWatchReportsCompactionDuringAnOutageOnEtcd(t *testing.T) {
	checkWatchCompaction(t, harness.Etcd)
}

func TestHistoryOnEtcd(t *testing.T) {
	t.Parallel()
	checkHistory(t, harness.Etcd)
}

func TestRevertOnEtcd(t *testing.T) {
	t.Parallel()
	for name, check := range map[string]func(*testing.T, harness.Kind){
		"RandomWrites": checkRevertOfRandomWrites, "ConcurrentWriters": checkRevertUnderWriters,
		"Leases": checkRevertOfLeases, "Limits": checkRevertLimits, "Auth": checkRevertWithAuth,
	} {
		t.Run(name, func(t *testing.T) { check(t, harness.Etcd) })
	}
}

func TestWhoCanOnEtcd(t *testing.T) {
	t.Parallel()
	checkWhoCan(t, harness.Etcd)
	checkWhoCanAgainstLogins(t, harness.Etcd)
}
