package debugpage

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func awaitFirstLine(t *testing.T, s *harness.Server, pattern string) {
	t.Helper()
	harness.Eventually(t, limit, "the first line matches "+pattern, func() error {
		if line, _, _ := strings.Cut(fetch(t, s.URL+"/debug/actors"), "\n"); !regexp.MustCompile(pattern).MatchString(line) {
			return errors.New(line)
		}
		return nil
	})
}

func TestHealth_AFullDatabaseComesFirst(t *testing.T) {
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

// A learner never campaigns, so it remembers its leader however long that has been gone.
func TestHealth_QuorumOfARealCluster(t *testing.T) {
	harness.TroupeOnly(t, "etcd has no such page")
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(3, harness.Troupe),
		Args: []string{"--strict-reconfig-check=false"}})
	c.AddLearner(t, harness.Troupe)
	c.Members[0].Kill(t)
	for _, m := range c.Members[1:] {
		awaitFirstLine(t, m.Server, `^healthy.*quorum: ok \(needs 2 of 3 voters\)`)
	}
	c.Members[1].Kill(t)
	for _, m := range c.Members[2:] {
		awaitFirstLine(t, m.Server, `^unhealthy.*quorum: (no leader|unconfirmed)`)
	}
}
