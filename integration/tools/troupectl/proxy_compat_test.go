//go:build compat

package troupectl

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// behindProxy starts one of etcd's proxies in front of a cluster, and returns a client of the proxy.
func behindProxy(t *testing.T, cluster *clustertest.Cluster, proxy string, flags ...string) tool {
	var endpoints []string
	for _, m := range cluster.Members {
		endpoints = append(endpoints, m.Endpoint())
	}
	address := harness.FreeAddress(t)
	args := []string{proxy, "start", "--listen-addr", address, "--endpoints", strings.Join(endpoints, ",")}
	tool{path: harness.Peer(t, "etcd")}.start(t, append(args, flags...)...)
	c := troupectl(t, address)
	matches(t, c.ok(t, "endpoint", "health"), "is healthy")
	return c
}

func checkEachService(t *testing.T, c tool) {
	watch := c.start(t, "watch", "a", "--rev=1")
	lease := strings.Fields(c.ok(t, "lease", "grant", "600"))[1]
	c.ok(t, "put", "a", "1", "--lease", lease)
	c.stdin = "value(\"a\") = \"1\"\n\nget a\n\n\n"
	equal(t, c.ok(t, "txn"), "SUCCESS\n\na\n1\n")
	matches(t, c.ok(t, "lease", "keep-alive", "--once", lease), `TTL\(600\)`)
	c.ok(t, "lease", "revoke", lease)
	watch.out.await(t, "PUT\na\n1\nDELETE\na\n")
	equal(t, c.ok(t, "lock", "l", longTTL, "echo", "locked"), "locked\n")
	equal(t, c.run(t, "role", "add", "app"), harness.Output{Stdout: "Role app created\n"})
	equal(t, c.ok(t, "role", "list"), "app\n")
	c.ok(t, "snapshot", "save", filepath.Join(t.TempDir(), "db"))
}

func TestEtcdGatewayInFrontOfTroupe(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	cluster := steadyCluster(t)
	c := behindProxy(t, cluster, "gateway")
	checkEachService(t, c)
	cluster.Others(cluster.Leader(t))[0].Kill(t)
	for range cluster.Members { // the gateway takes them in turn
		c.ok(t, "put", "b", "1")
	}
}

func TestMirrorRestartsBehindEtcdGRPCProxy(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := behindProxy(t, steadyCluster(t), "grpc-proxy", "--data-dir", t.TempDir())
	destination := harness.Start(t, harness.Options{})
	c.ok(t, "put", "a/gone", "1")
	c.ok(t, "make-mirror", "--once", "--prefix=a/", destination.URL)
	c.ok(t, "del", "a/gone")
	c.ok(t, "put", "a/later", "1") // so no deletion ends the history
	matches(t, c.run(t, "make-mirror", "--once", "--prefix=a/", destination.URL).Stdout, "1 created, .* 1 deleted")
}

func TestEtcdGRPCProxyInFrontOfTroupe(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	cluster := steadyCluster(t)
	c := behindProxy(t, cluster, "grpc-proxy", "--data-dir", t.TempDir())
	watchers := func() (sum float64) {
		for _, m := range cluster.Members {
			sum += m.Metric(t, "etcd_debugging_mvcc_watcher_total")
		}
		return sum
	}
	var watches []*process
	for range 4 {
		watches = append(watches, c.start(t, "watch", "shared"))
	}
	harness.Eventually(t, waitTimeout, "one watch for all clients", func() error {
		c.ok(t, "put", "shared", "before")
		for _, watch := range watches {
			if err := watch.out.has("before"); err != nil {
				return err
			}
		}
		if n := watchers(); n != 3 { // the proxy has two more, by which it notices a lost leader
			return fmt.Errorf("the members have %v watchers", n)
		}
		return nil
	})
	checkEachService(t, c)
	leader := cluster.Leader(t)
	cluster.Others(leader)[0].Kill(t)
	troupectl(t, leader.URL).ok(t, "put", "shared", "after")
	for _, watch := range watches {
		watch.out.await(t, "after")
	}
}

// steadyCluster keeps its leader on a busy machine.
func steadyCluster(t *testing.T) *clustertest.Cluster {
	return clustertest.Grow(t, clustertest.Options{
		Kinds: clustertest.Of(3, harness.Troupe), Args: []string{"--election-timeout=20000"},
	})
}
