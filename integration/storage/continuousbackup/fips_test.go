//go:build slow

package continuousbackup

import (
	"testing"

	"troupe/cmd/s3test"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// Each upload carries an MD5 sum, for which this setting makes Go panic.
func TestS3_TakesABackupUnderStrictFIPS(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe),
		Args: []string{"--backup-url", fake.URL("cluster"), "--backup-flush-interval=100ms"},
		Env:  append(fake.Env(), "GODEBUG=fips140=only")})
	awaitMetric(t, c, "troupe_archive_restorable", 1)
}
