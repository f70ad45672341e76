//go:build slow

package jsongateway

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// heldGauges are the gauges of what clients make a member hold.
var heldGauges = []string{"etcd_debugging_mvcc_watch_stream_total", "etcd_debugging_mvcc_watcher_total",
	"troupe_gateway_answer_bytes_in_flight", "troupe_gateway_json_body_bytes", "troupe_watch_outbox_bytes",
	"troupe_watch_groups", "troupe_gateway_open"}

// scrapeGauges are what the scrape's own connection takes. On a member at rest, every other held gauge is 0.
var scrapeGauges = map[string]string{
	`troupe_gateway_open{kind="http_connection"}`: "1",
	`troupe_gateway_open{kind="client_bytes"}`:    "22528",
}

// held gives the lines of those gauges.
func held(t *testing.T, s *harness.Server) string {
	t.Helper()
	got := ask(t, s, request{method: http.MethodGet, path: "/metrics"})
	var out []string
	missing := slices.Clone(heldGauges)
	for line := range strings.SplitSeq(got.body, "\n") {
		name, _, _ := strings.Cut(line, "{")
		name, _, _ = strings.Cut(name, " ")
		if slices.Contains(heldGauges, name) {
			out = append(out, line)
			missing = slices.DeleteFunc(missing, func(m string) bool { return m == name })
		}
	}
	if len(missing) > 0 {
		t.Fatalf("there is no %v", missing)
	}
	return strings.Join(out, "\n")
}

// atRest fails with the gauges that show more than the scrape itself. An earlier scrape is no baseline: a connection
// that is closing leaves the gauges one after another, and a scrape can fall in between.
func atRest(t *testing.T, s *harness.Server) error {
	t.Helper()
	var faults []error
	for line := range strings.SplitSeq(held(t, s), "\n") {
		series, value, _ := strings.Cut(line, " ")
		if want := cmp.Or(scrapeGauges[series], "0"); value != want {
			faults = append(faults, fmt.Errorf("%s, want %s", line, want))
		}
	}
	return errors.Join(faults...)
}
