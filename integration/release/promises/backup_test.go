//go:build slow

package promises

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// startBackingUp returns a member whose continuous backup holds a put with a lease, another put and a deletion.
func startBackingUp(t *testing.T) (m *clustertest.Member, url string) {
	url = filepath.Join(t.TempDir(), "archive")
	args := []string{"--backup-url", url, "--backup-flush-interval=100ms"}
	m = startCluster(t, 1, clustertest.Options{Args: args}).Members[0]
	o := &jsonOutput{t: t, endpoint: m.URL}
	await := func(command string, args ...string) {
		harness.Eventually(t, waitTimeout, command, func() error {
			if _, out := o.try(command, append(args, "--url", url)...); out.Code != 0 {
				return fmt.Errorf("%+v", out)
			}
			return nil
		})
	}
	await("backup verify") // the base precedes the writes
	client, ctx := m.Client(t), harness.Context(t, waitTimeout)
	lease, err := client.Grant(ctx, 3600)
	must(t, err)
	_, errLeased := client.Put(ctx, "a/leased", "value", clientv3.WithLease(lease.ID))
	_, errPut := client.Put(ctx, "a/deleted", "value")
	deleted, err := client.Delete(ctx, "a/deleted")
	must(t, errors.Join(errLeased, errPut, err))
	await("backup export", "a/", "--to-revision", fmt.Sprint(deleted.Header.Revision))
	return m, url
}

func TestContinuousBackup_KeepsItsMetricsAndJSONFields(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	m, url := startBackingUp(t)
	harness.Eventually(t, waitTimeout, "the released metrics", func() error {
		found := slices.DeleteFunc(metrics(t, m.Server), func(line string) bool { return !isOfBackup(line) })
		return errors.Join(requireLines(found, "archive"), compare(t, "backup-metrics.txt", found))
	})

	o, dir := &jsonOutput{t: t, endpoint: m.URL}, t.TempDir()
	o.run(0, "backup keygen", filepath.Join(dir, "key"))
	o.run(0, "backup list", "--url", url)
	o.run(0, "backup verify", "--url", url)
	o.run(0, "backup log", "a/", "--values", "--url", url)
	o.run(0, "backup restore", "--snapshot-file", filepath.Join(dir, "backup.db"), "--url", url)
	o.run(0, "backup restore", "--data-dir", filepath.Join(dir, "data"), "--url", url)
	exported := filepath.Join(dir, "keys.json")
	must(t, os.WriteFile(exported, o.run(0, "backup export", "a/", "--url", url), 0o600))
	o.run(0, "backup import", exported, "--overwrite")
	o.run(0, "backup base")
	harness.Eventually(t, waitTimeout, "the released JSON fields", func() error {
		pages, err := pageFields(t, map[string]string{"/debug/cluster": m.URL, "/backup/status": m.URL,
			"/troupe/status": m.PeerURL})
		pages = slices.DeleteFunc(pages, func(line string) bool { return !isOfBackup(line) })
		return errors.Join(err, requireLines(pages, "/debug/cluster", "/troupe/status"),
			compare(t, "backup-fields.txt", append(pages, o.found...)))
	})
	transfer := &jsonOutput{t: t, endpoint: m.URL}
	transfer.run(0, "backup transfer", "--to=abcdef", "--force", "--url", url)
	must(t, compare(t, "transfer-fields.txt", transfer.found))
}

func isOfBackup(line string) bool {
	return strings.Contains(line, "backup") || strings.Contains(line, "archive")
}
