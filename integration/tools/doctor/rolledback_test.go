//go:build slow

package doctor

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// The leader and one follower acknowledge writes. The follower's disk is put back, and then the leader is lost.
func TestVerifyCountsWhatARolledBackMemberHasLost(t *testing.T) {
	harness.Slow(t)
	c := grow(t, clustertest.Options{})
	leader := c.Leader(t)
	rolledBack, behind := c.Others(leader)[0], c.Others(leader)[1]
	old := filepath.Join(t.TempDir(), "old")
	rolledBack.Terminate(t)
	harness.CopyDir(t, rolledBack.Dir, old)
	rolledBack.Start(t)
	behind.Terminate(t)
	const writes = 20
	o := operator{t: t, at: leader}
	for range writes {
		o.succeeds("put", "key", "acknowledged")
	}
	rolledBack.Kill(t)
	if err := os.RemoveAll(rolledBack.Dir); err != nil {
		t.Fatal(err)
	}
	harness.CopyDir(t, old, rolledBack.Dir)
	rolledBack.Launch(t)
	if code := rolledBack.ExitCode(t); code != 1 {
		t.Fatalf("exit code %d:\n%s", code, rolledBack.Log().Ending())
	}
	leader.Kill(t)

	out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t),
		Args: []string{"data", "verify", "-w", "json", rolledBack.Dir, behind.Dir}})
	var ranking struct {
		Choices []struct {
			LosesAtLeast int  `json:"loses_at_least"`
			LossKnown    bool `json:"loss_known"`
			Commands     []string
		}
	}
	if err := json.Unmarshal([]byte(out.Stdout), &ranking); err != nil || len(ranking.Choices) == 0 {
		t.Fatalf("%v: %+v", err, out)
	}
	if first := ranking.Choices[0]; first.LossKnown || first.LosesAtLeast < writes ||
		!strings.Contains(first.Commands[0], "--bump-revision") {
		t.Errorf("%d writes are lost, and the advice is %s", writes, out.Stdout)
	}
}
