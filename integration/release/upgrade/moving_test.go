//go:build slow

package upgrade

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// movingKind is the fixture of a cluster that came from etcd 3.5, and still has that version's storage format.
const movingKind = "moving-from-3.5"

// writeMoving stores a crash image of a cluster that etcd 3.5 founded, and in which the release has written since.
func writeMoving(t *testing.T, release string) {
	root := t.TempDir()
	c := newCluster(t, root)
	m := c.Members[0]
	restartAs(t, c, harness.Etcd35)
	writeKeys(t, m, 1)
	writeUsers(t, m)

	restartAs(t, c, harness.Troupe)
	writeKeys(t, m, 2)
	_, err := m.API.Compact(harness.Context(t, clustertest.Timeout), &pb.CompactionRequest{Revision: 30, Physical: true})
	must(t, err)
	c.EnableAuth(t)

	restart(t, c, "--backend-batch-interval=1h")
	writeKeys(t, m, 3)
	storeCrashImage(t, c, filepath.Join(release, movingKind+".zip"))
	must(t, os.WriteFile(filepath.Join(release, movingKind+".txt"), []byte(clusterContents(t, m)), 0o644))
	awaitClusterVersion(t, c, "3.5.0")
	stop(t, c)
}

func restartAs(t *testing.T, c *clustertest.Cluster, kind harness.Kind) {
	stop(t, c)
	for _, m := range c.Members {
		m.UseKind(t, kind)
	}
	restart(t, c, "--snapshot-count=20")
}

func awaitClusterVersion(t *testing.T, c *clustertest.Cluster, version string) {
	t.Helper()
	for _, m := range c.Members {
		clustertest.Retry(t, "cluster version "+version, func(context.Context) error {
			_, page := m.Page(t, "/version")
			if !strings.Contains(page, fmt.Sprintf(`"etcdcluster":%q`, version)) {
				return fmt.Errorf("%s has %s", m, page)
			}
			return nil
		})
	}
}

func TestMoving_OpensWholeAndFinishesTheMoveOnRequest(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{movingKind}, func(t *testing.T, _, root, listing string) {
		c := newCluster(t, root)
		for _, m := range c.Members {
			requireCrashImage(t, m.Dir, listing)
		}
		requireWhole := func(version string) {
			for _, m := range c.Members {
				requireListing(t, listing, clusterContents(t, m))
				requireAccess(t, m)
			}
			awaitClusterVersion(t, c, version)
		}
		c.ActAsRoot()
		c.Start(t)
		requireWhole("3.5.0")

		clustertest.Retry(t, "finish the move", func(ctx context.Context) error {
			_, err := c.Leader(t).API.Downgrade(ctx, &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL})
			return err
		})
		restart(t, c)
		requireWhole("3.7.0")
	})
}
