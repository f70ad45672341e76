//go:build slow

package metrics

import (
	"os"
	"testing"

	"troupe/integration/internal/excuse"
)

// The manual states those entries of differences_test.go that come from troupe's design, and not from chance or Go.
func TestExcuses_QuoteTheManual(t *testing.T) {
	const page = "docs/compatibility.md"
	var excuses excuse.List
	excuses.Add("batches", page,
		"The WAL and commit metrics follow troupe's own batching, and so does the database's size")
	excuses.Add("reads without an entry", page,
		"Reading alarms, users, roles or the auth status counts as no proposal and no apply")
	excuses.Add("watchers", page, "A compacted watch no longer counts as a watcher")
	excuses.Add("slow reads", page, "does not count a read just because it waits 500 ms")
	excuses.Add("health checks", page, "The health checks `peers`, `disk` and `space` add series")
	excuses.Add("unused methods", page, "Those of Lock and Election exist before the first call")
	if err := excuses.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}
