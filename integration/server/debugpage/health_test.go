//go:build slow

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

// A learner never campaigns, so it remembers its leader however long that has been gone.
func TestHealth_QuorumOfARealCluster(t *testing.T) {
	t.Parallel()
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
