//go:build slow

package promises

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// keep returns the lines that hold one of the texts.
func keep(lines []string, texts ...string) []string {
	return slices.DeleteFunc(lines, func(line string) bool {
		return !slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(line, text) })
	})
}

func TestAuto_KeepsItsMetricsAndJSONFields(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	m := startCluster(t, 1, clustertest.Options{Args: []string{"--initial-cluster-state=auto"}}).Members[0]
	harness.Eventually(t, waitTimeout, "the released metrics and JSON fields", func() error {
		request, err := http.NewRequestWithContext(harness.Context(t, waitTimeout), http.MethodPost,
			m.PeerURL+"/troupe/formation", strings.NewReader(`{"purpose":"look"}`))
		must(t, err)
		response, err := m.HTTPClient().Do(request)
		must(t, err)
		var reply json.RawMessage
		if err := errors.Join(json.NewDecoder(response.Body).Decode(&reply), response.Body.Close()); err != nil {
			return err
		}
		found := append(fields(t, "/troupe/formation ", reply), keep(metrics(t, m.Server), "troupe_member_")...)
		return errors.Join(requireLines(found, ".leader", "admissions"), compare(t, "auto.txt", found))
	})
}

func TestPrefixQuotas_KeepTheirMetricsAndJSONFields(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := start(t, "--quota-prefix-bytes=a/=1MiB")
	_, err := s.Client(t).Put(harness.Context(t, waitTimeout), "a/b", "c")
	must(t, err)
	harness.Eventually(t, waitTimeout, "the released metrics and JSON fields", func() error {
		page, err := pageFields(t, map[string]string{"/debug/keyspace": s.URL})
		o := &jsonOutput{t: t, endpoint: s.URL}
		o.run(0, "keyspace")
		found := keep(slices.Concat(page, o.found, metrics(t, s)), "prefix_quota")
		return errors.Join(err, requireLines(found, "quota_used_bytes", ".used_bytes"), compare(t, "quotas.txt", found))
	})
}
