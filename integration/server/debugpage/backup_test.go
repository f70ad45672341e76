//go:build slow

package debugpage

import (
	"errors"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestCluster_ShowsTheContinuousBackup(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd has no such page")
	t.Parallel()
	dir := t.TempDir()
	s := harness.Start(t, harness.Options{Args: []string{"--backup-url", dir, "--backup-flush-interval=100ms"}})
	for _, format := range []string{"text", "html"} {
		harness.Eventually(t, limit, "the page shows the backup and not its URL", func() error {
			_, page := s.Page(t, "/debug/cluster?format="+format)
			if !strings.Contains(page, "Continuous backup: reached revision 1, ") ||
				!strings.Contains(page, " ago (written by ") || strings.Contains(page, dir) {
				return errors.New(page)
			}
			return nil
		})
	}
}
