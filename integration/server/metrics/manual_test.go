//go:build slow

package metrics

import (
	"os"
	"testing"

	"troupe/integration/tools/manual"
)

// DIFFERENCES.md states the entries of differences_test.go that come from troupe's design, not from chance or Go.
func TestManual_ListsTheDifferences(t *testing.T) {
	page, err := os.ReadFile("../../api/differential/DIFFERENCES.md")
	if err != nil {
		t.Fatal(err)
	}
	differences := []string{
		"The WAL and commit metrics follow troupe's own batching, and so does the database's size",
		"Reading alarms, users, roles or the auth status needs no raft entry",
		"A compacted watch no longer counts as a watcher",
		"does not count a read just because it waits 500 ms",
		"The health checks `peers`, `disk` and `space` add series",
		"The gRPC series of Lock and Election exist before the first call",
	}
	for _, phrase := range manual.Missing(string(page), differences...) {
		t.Errorf("DIFFERENCES.md does not say %q", phrase)
	}
}
