//go:build slow

package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// restore restarts the member from a snapshot, with the same IDs.
func (s store) restore(t *testing.T, file string, flags ...string) {
	s.Kill(t)
	must(t, os.RemoveAll(s.Dir))
	troupectl(t, append([]string{"snapshot", "restore", file, "--data-dir", s.Dir,
		"--initial-cluster", "default=" + twinPeerURL, "--initial-advertise-peer-urls", twinPeerURL}, flags...)...)
	s.Start(t)
}

// writeOutside makes revisions without a change under the mirror's prefix.
func (s store) writeOutside(t *testing.T, revisions int) {
	s.get(t, "outside") // waits for a member that has just started
	for range revisions {
		s.put(t, pairs{"outside": ""})
	}
}

func TestMirror_KeepsTheOnlyCopyOfLostWrites(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		restoreFlags []string
		warning      string
	}{
		"a restore":    {[]string{"--bump-revision=0"}, "as after a restore"},
		"a small bump": {[]string{"--bump-revision=100", "--mark-compacted"}, "as after a restore"},
		"a wipe":       {nil, "as after a loss of its data"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, destination := startTwin(t), startStore(t, harness.Troupe)
			mirror := func(pattern string) {
				t.Helper()
				startMirror(t, source.URL, destination.URL, "--prefix=a/", "--once").exits(t, 0, pattern)
			}
			file := filepath.Join(t.TempDir(), "backup.db")
			source.put(t, pairs{"a/config": "1"})
			source.writeOutside(t, 20)
			troupectl(t, "snapshot", "save", file, "--endpoints", source.URL)
			source.put(t, pairs{"a/order": "paid"})
			mirror("2 created")

			if c.restoreFlags == nil {
				source.wipe(t)
			} else {
				source.restore(t, file, c.restoreFlags...)
			}
			source.writeOutside(t, 30)
			source.compact(t)
			mirror("(?s)" + c.warning + ".* 0 deleted")

			// From now on the source's log looks ordinary. The lost key must still stay, and a deleted one must go.
			source.put(t, pairs{"a/config": "1", "a/token": "1"})
			mirror("1 created, 0 overwritten, 0 deleted")
			source.do(t, clientv3.OpDelete("a/token"))
			source.compact(t)
			mirror("1 deleted, 1 only in")
			must(t, differ(destination.read(t, "a/"), pairs{"config": "1", "order": "paid"}))
		})
	}
}

func TestMirror_AppliesCompactedDeletionsOfEveryKind(t *testing.T) {
	checkCompactedDeletions(t, harness.Troupe, harness.Troupe)
}

// checkCompactedDeletions shows that no ordinary write lets the revision outrun the raft index.
func checkCompactedDeletions(t *testing.T, from, to harness.Kind) {
	t.Parallel()
	source, destination := startStore(t, from), startStore(t, to)
	ctx := harness.Context(t, waitTimeout)
	source.put(t, pairs{"a/kept": "1", "a/t1": "1", "a/t2": "1", "a/t3": "1"})
	renewals, stopRenewals := context.WithCancel(ctx)
	defer stopRenewals()
	for lease := range 8 { // the grants precede the checkpoint, so their entries make up for no revision
		granted, err := source.client.Grant(ctx, 5)
		must(t, err)
		_, err = source.client.KeepAlive(renewals, granted.ID)
		must(t, err)
		source.do(t, clientv3.OpPut(fmt.Sprint("a/leased", lease), "1", clientv3.WithLease(granted.ID)))
	}
	startMirror(t, source.URL, destination.URL, "--prefix=a/", "--once").exits(t, 0, "12 created")
	stopRenewals()
	source.do(t, clientv3.OpDelete("a/t1"), clientv3.OpDelete("a/t2"), clientv3.OpDelete("a/t3"))
	harness.Eventually(t, waitTimeout, "the expiry", func() error {
		if source.get(t, "a/leased").Count > 0 {
			return errors.New("a leased key is left")
		}
		return nil
	})
	source.compact(t)
	startMirror(t, source.URL, destination.URL, "--prefix=a/", "--once").exits(t, 0, "11 deleted")
	must(t, differ(destination.read(t, "a/"), pairs{"kept": "1"}))
}
