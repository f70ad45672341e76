//go:build slow

package learners

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestContradictoryFlags(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "troupe.yaml")
	must(t, os.WriteFile(config, []byte("learner-role: standby\nlearner-replace-after: 1s\n"), 0o600))
	for flags, want := range map[string]string{
		"--learner-role=voter":                                "must be manual, auto, standby or read-only",
		"--learner-by-default --max-learners=0":               "would refuse every new member",
		"--learner-role=auto --max-learners=0":                "needs --max-learners",
		"--learner-role=read-only --learner-promote-after=9s": "needs --learner-role=auto",
		"--learner-replace-after=1m":                          "needs --learner-role=standby",
		"--learner-role=auto --learner-promote-after=-1s":     "at least the election timeout",
		"--learner-role=read-only --force-new-cluster":        "contradicts --force-new-cluster",
		"--learner-role=standby":                              "cannot bootstrap a cluster",
		"--config-file=" + config:                             "at least two election timeouts",
	} {
		s := harness.New(t, harness.Options{Kind: harness.Troupe, Args: strings.Fields(flags)})
		must(t, s.Launch())
		if s.ExitCode(t) == 0 || !s.Log().Contains(want) {
			t.Errorf("%s: want a failure with %q, got:\n%s", flags, want, s.Log().Ending())
		}
	}
}
