//go:build compat

package quota

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// pair is troupe and etcd with the same history.
type pair struct{ troupe, etcd *side }

func newPair(t *testing.T, args ...string) *pair {
	t.Helper()
	return &pair{newSide(t, harness.Troupe, args...), newSide(t, harness.Etcd, args...)}
}

// each does the same on both.
func (p *pair) each(f func(*side)) {
	f(p.troupe)
	f(p.etcd)
}

// same compares what a call gives on both.
func (p *pair) same(t *testing.T, what string, call func(*side) string) {
	t.Helper()
	if got, want := call(p.troupe), call(p.etcd); got != want {
		t.Errorf("%s:\n  troupe: %s\n  etcd:   %s", what, got, want)
	}
}

// What two servers that agree may differ in.
var (
	revisions = regexp.MustCompile(`revision:\d+`)
	rafts     = regexp.MustCompile(`"(RaftTerm|ClusterID)" : \d+\n`)
)

// ownChecks are the health checks that only troupe has.
var ownChecks = regexp.MustCompile(`(?m)^\[.\](peers|disk|space) .*\n`)

// page gives status and body of an HTTP page. The lines are sorted: health checks run in any order.
func (s *side) page(t *testing.T, path string) string {
	t.Helper()
	status, body := s.fetch(t, path)
	lines := strings.Split(ownChecks.ReplaceAllString(body, ""), "\n")
	slices.Sort(lines)
	return fmt.Sprint(status, " ", strings.Join(lines, "\n"))
}
