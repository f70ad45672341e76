//go:build compat

package packaging

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const alertTestsFile = "testdata/alerts_test.yaml"

func TestMonitoring_Promtool(t *testing.T) {
	t.Parallel()
	skipWithout(t, "promtool")
	run(t, "promtool", "check", "rules", alertsFile)
	run(t, "promtool", "test", "rules", alertTestsFile)
	for _, q := range alertQueries(t) {
		if !strings.Contains(read(t, alertTestsFile), fmt.Sprintf("alertname=%q", q.name)) {
			t.Errorf("%s has no case in %s", q.name, alertTestsFile)
		}
	}

	// promtool parses the dashboard's queries when they are written as recording rules.
	rules := "groups:\n- name: dashboard\n  rules:\n"
	for i, q := range dashboardQueries(t) {
		rules += fmt.Sprintf("  - {record: query%d, expr: %q}\n", i, strings.ReplaceAll(q.expr, "$__rate_interval", "1m"))
	}
	path := filepath.Join(t.TempDir(), "dashboard.yaml")
	must(t, os.WriteFile(path, []byte(rules), 0o600))
	run(t, "promtool", "check", "rules", path)
}
