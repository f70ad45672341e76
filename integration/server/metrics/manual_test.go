//go:build slow

package metrics

import (
	"os"
	"testing"

	"troupe/integration/tools/manual"
)

// The manual states those entries of differences_test.go that come from troupe's design, and not from chance or Go.
func TestManual_ListsTheDifferences(t *testing.T) {
	page, err := os.ReadFile("../../../docs/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	differences := []string{
		"The WAL and commit metrics follow troupe's own batching, and so does the database's size",
		"Reading alarms, users, roles or the auth status counts as no proposal and no apply",
		"A compacted watch no longer counts as a watcher",
		"does not count a read just because it waits 500 ms",
		"The health checks `peers`, `disk` and `space` add series",
		"Those of Lock and Election exist before the first call",
	}
	for _, phrase := range manual.Missing(string(page), differences...) {
		t.Errorf("docs/compatibility.md does not say %q", phrase)
	}
}
