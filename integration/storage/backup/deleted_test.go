//go:build compat

package backup

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// Kubernetes encrypts its secrets by rewriting each of them, and relies on a compaction to drop the plaintext.
func TestSnapshot_LacksCompactedValuesAndEtcdServesIt(t *testing.T) {
	t.Parallel()
	s, ctx := harness.Start(t, harness.Options{Kind: harness.Troupe}), harness.Context(t, 5*timeout)
	client, file := s.Client(t), t.TempDir()+"/backup.db"
	var revision int64
	for _, text := range []string{"plaintext ", "ciphertext "} {
		for i := range 100 { // the larger values have overflow pages
			response, err := client.Put(ctx, fmt.Sprint("secret/", i), strings.Repeat(text, 1+20*i))
			must(t, err)
			revision = response.Header.Revision
		}
		s.MustCtl(t, "snapshot", "save", file)
		equal(t, "the snapshot has the history", bytes.Contains(read(t, file), []byte("plaintext")), true)
	}
	_, err := client.Compact(ctx, revision, clientv3.WithCompactPhysical())
	must(t, err)
	revision = put(t, s, "later")
	want, err := client.HashKV(ctx, s.URL, revision)
	must(t, err)

	s.MustCtl(t, "snapshot", "save", file)
	equal(t, "the snapshot has a compacted value", bytes.Contains(read(t, file), []byte("plaintext")), false)
	restored := harness.New(t, harness.Options{Kind: harness.Etcd})
	succeeds(t, etcdutl(t, restoreArgs(file, restored)...))
	restored.Start(t)
	got, err := restored.Client(t).HashKV(ctx, restored.URL, revision)
	must(t, err)
	equal(t, "etcd's hash", got.Hash, want.Hash)
	equal(t, "etcd's compact revision", got.CompactRevision, want.CompactRevision)
}
