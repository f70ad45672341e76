//go:build compat

package debugpage

import (
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestHealth_AFullDatabaseComesFirst(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd has no such page")
	s := harness.Start(t, harness.Options{Args: []string{"--quota-backend-bytes=3000000"}})
	client := s.Client(t)
	for range 20 { // the last ones are refused
		_, _ = client.Put(harness.Context(t, limit), "k", strings.Repeat("v", 200_000))
	}
	awaitFirstLine(t, s, `^unhealthy.*alarms: NOSPACE.*of 2\.9 MiB`)
	dom := findBrowser(t).dom(t, s.URL+"/debug/actors")
	if !strings.Contains(dom, `class="strip unhealthy">unhealthy`) || !strings.Contains(dom, "<title>unhealthy") {
		t.Errorf("the page does not say so:\n%s", dom)
	}
}
