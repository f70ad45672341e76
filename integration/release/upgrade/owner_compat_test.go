//go:build compat

package upgrade

import (
	"context"
	"os"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// The cluster loses all data when one member of three is upgraded.
func TestRollingUpgrade_RestoresMidwayAndGoesOnBackingUp(t *testing.T) {
	t.Parallel()
	harness.RequireLastRelease(t)
	_, err := harness.BinaryPath(harness.Troupe) // or it would be built while a member is down
	must(t, err)
	c := &continuous{root: t.TempDir(), program: harness.TroupeCtlPath(t)}
	c.Cluster = clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(3, harness.LastRelease),
		Args: autoArgs(c.backupArgs(t)...)})
	write := func(key string) {
		clustertest.Retry(t, "put "+key, func(ctx context.Context) error {
			_, err := c.Members[0].API.Put(ctx, &pb.PutRequest{Key: []byte(key)})
			return err
		})
	}
	write("before the upgrade")
	c.awaitLatest(t)
	c.Members[0].Swap(t, harness.Troupe)
	write("midway")
	c.awaitSpan(t, revision(t, c.Members[0]), 1)
	want := keysAndLeases(contents(t, c.Members[0]))

	for _, m := range c.Members {
		m.Kill(t)
		must(t, os.RemoveAll(m.Dir))
		m.SetArgs("--initial-restore=latest")
	}
	c.Start(t)
	if got := keysAndLeases(contents(t, c.Members[0])); got != want {
		t.Errorf("the restored cluster holds:\n%s\nwant:\n%s", got, want)
	}
	for _, m := range c.Members[1:] {
		m.Swap(t, harness.Troupe)
	}
	write("after the upgrade")
	c.AwaitSuccession(t)
	c.awaitLatest(t)
}
