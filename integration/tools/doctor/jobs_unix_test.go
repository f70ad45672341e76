//go:build slow

package doctor

import (
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"troupe/cmd/s3test"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// One process has both faults, so that the test waits only once for a job to count as stuck.
func TestHungBackupAndUpload(t *testing.T) {
	harness.Slow(t)
	store := s3test.NewFake(t)
	c := newCluster(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe), Env: store.Env(), Args: []string{
		"--backup-dir", t.TempDir(), "--backup-interval=1s", "--backup-url", store.URL("c"), "--backup-flush-interval=100ms",
	}})
	c.Start(t)
	m := c.Members[0]
	o := operator{t: t, at: m}
	o.healthy("backups", "jobs")

	// Each scheduled backup begins by reading this file. Opening a named pipe waits for a writer.
	series := filepath.Join(m.Dir, "member", "backup-series")
	harness.Eventually(t, clustertest.Timeout, "the series has begun", func() error {
		_, err := os.Stat(series)
		return err
	})
	must(t, syscall.Mkfifo(series+".pipe", 0o600))
	must(t, os.Rename(series+".pipe", series))
	store.Set(s3test.Behavior{Fault: s3test.Stall, Only: func(r *http.Request) bool { return r.Method == http.MethodPut }})
	c.AdvanceLog(t, 1)

	// The upload times out before it counts as stuck, and is repeated.
	o.awaitJob("archive", "upload segment", 2*time.Second)
	o.findsStuckJob("backup", "list backups", "--backup-dir")
	f, _ := o.finds("backups " + m.Name + `: its latest attempt at the continuous backup failed; job "upload segment" ` +
		"of actor archive has run for ")
	contains(t, f.Fix, "--backup-url")
}
