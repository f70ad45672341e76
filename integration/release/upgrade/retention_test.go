//go:build slow

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	// A release with member/retention has KIND.zip for this kind.
	retentionKind = "retention"
	// recordedAge is the least age that the file gives to the last revision. It outlasts the test's wait.
	recordedAge = clustertest.Timeout + time.Minute
)

func retentionArgs(period time.Duration) []string {
	return []string{"--auto-compaction-mode=periodic", fmt.Sprint("--auto-compaction-retention=", period)}
}

// writeRetention stores a member whose revisions are old, and not compacted.
func writeRetention(t *testing.T, release string) {
	root := t.TempDir()
	c := newSole(t, root)
	m := c.Members[0]
	m.Args = append(m.Args, retentionArgs(2*recordedAge)...)
	c.Start(t)
	writeKeys(t, m, 1)
	time.Sleep(recordedAge * 3 / 2) // the file is written every tenth of the retention
	m.Terminate(t)
	pack(t, root, filepath.Join(release, retentionKind+".zip"))
}

// Without the stored ages, the member would wait a whole retention.
func TestRetention_StoredAgesCount(t *testing.T) {
	forEachFixture(t, []string{retentionKind}, func(t *testing.T, _, root, _ string) {
		c := newSole(t, root)
		m := c.Members[0]
		m.Args = append(m.Args, retentionArgs(recordedAge)...)
		c.Start(t)
		clustertest.Retry(t, "the old revisions are compacted", func(ctx context.Context) error {
			_, err := m.API.Range(ctx, &pb.RangeRequest{Key: []byte("key"), Revision: 2})
			if errors.Is(err, rpctypes.ErrGRPCCompacted) {
				return nil
			}
			return errors.Join(errors.New("revision 2 is not compacted"), err)
		})
	})
}

// The fixture's member had --backup-retention=0. Without that flag, only the archive tells it to keep everything.
func TestRetention_OfTheBackupOutlivesItsFlag(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{expiryKind}, func(t *testing.T, _, root, _ string) {
		c := newContinuous(t, root, plainKind, harness.TroupeCtlPath(t))
		m, before := c.Members[0], c.objects(t)
		setArgs(c.Cluster, c.Members, "--backup-url", filepath.Join(root, storeDir))
		c.Start(t)
		set(t, m, "new", "after the upgrade")
		c.awaitSpan(t, revision(t, m), 1)
		m.Terminate(t)
		c.requireObjects(t, maps.Clone(before))
		for name, data := range c.objects(t) {
			if _, old := before[name]; !old && strings.Contains(data, `"retention_ms":-1`) {
				return
			}
		}
		t.Error("no new segment records the retention")
	})
}
