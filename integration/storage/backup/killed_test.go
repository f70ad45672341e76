//go:build slow

package backup

import (
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

func TestRestore_TheDatabaseOfAKilledMember(t *testing.T) {
	t.Parallel()
	restoreKilled(t, harness.Troupe)
}

// restoreKilled kills a server whose database lacks its writes, and restores that database.
func restoreKilled(t *testing.T, kind harness.Kind) {
	t.Helper()
	s := harness.Start(t, harness.Options{Kind: kind, Args: []string{"--backend-batch-interval=1h"}})
	ctx, client := harness.Context(t, timeout), s.Client(t)
	lease, err := client.Grant(ctx, 3600)
	must(t, err)
	_, err = client.Put(ctx, "leased", value, clientv3.WithLease(lease.ID))
	must(t, err)
	_, err = client.Compact(ctx, put(t, s, "compacted"))
	must(t, err)
	_, err = client.RoleAdd(ctx, "role")
	must(t, err)
	for i := range 20 {
		_, err = client.Put(ctx, fmt.Sprint("key", i), value)
		must(t, err)
	}
	want := s.Hashes(t)
	s.Kill(t)

	before, restored := listing(t, s.Dir), harness.New(t, harness.Options{})
	args := restoreArgs(s.Dir+"/member/snap/db", restored, "--skip-hash-check", "--wal-entries=all")
	out := succeeds(t, troupectl(t, args...))
	equal(t, "reports the WAL", strings.Contains(out, "applied, 0 dropped"), true)
	equal(t, "source", listing(t, s.Dir), before)
	restored.Start(t)
	harness.SameHashes(t, "killed", want, "restored", restored.Hashes(t))
	ctx, client = harness.Context(t, timeout), restored.Client(t)
	left, err := client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
	must(t, err)
	equal(t, "leased keys", fmt.Sprintf("%s", left.Keys), "[leased]")
	_, err = client.RoleGet(ctx, "role")
	must(t, err)
}
