//go:build slow

package continuousbackup

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"testing"

	"troupe/cmd/s3test"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// requireLatest restores without naming a moment or a chain.
func (b backup) requireLatest(t *testing.T, revision int64) {
	t.Helper()
	var restored struct{ Revision int64 }
	text := b.run(t, "restore", "--snapshot-file", filepath.Join(t.TempDir(), "db"), "-wjson")
	if must(t, json.Unmarshal([]byte(text), &restored)); restored.Revision != revision {
		t.Errorf("want revision %d: %s", revision, text)
	}
	b.run(t, "verify", "--max-age=1h")
}

func TestLatest_AfterTheLearnerIsReplaced(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	b := newBackup(t, t.TempDir())
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe), Args: quick})
	voter, revision := c.Members[0], int64(0)
	for range 2 {
		learner := c.NewMember(t, harness.Troupe)
		learner.Args = b.flags()
		c.Announce(t, learner, true)
		learner.Start(t)
		revision = put(t, voter, learner.Name)
		awaitBackedUp(t, c, revision)
		learner.Kill(t)
		c.Remove(t, learner)
		c.AdvanceLog(t, 20)
	}
	b.requireLatest(t, revision)
}

func TestLatest_WithoutConditionalWrites(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	fake := s3test.NewFake(t)
	fake.Set(s3test.Behavior{Conditions: s3test.Ignore})
	b := newBackup(t, fake.URL("cluster"), fake.Env()...)
	c := clustertest.Start(t, clustertest.Options{Args: b.flags(), Env: b.env})
	revision := put(t, c.Members[0], "all")
	for _, m := range c.Members {
		awaitOn(t, m, "troupe_archive_revision", float64(revision))
	}
	c.Members[2].Kill(t)
	revision = put(t, c.Members[0], "two")
	awaitBackedUp(t, c, revision)
	// The members find each other's chains soon after they have begun their own.
	harness.Eventually(t, clustertest.Timeout, "the chains are one history", func() error {
		var list struct {
			LatestError string `json:"latest_error"`
		}
		if must(t, json.Unmarshal([]byte(b.run(t, "list", "-wjson")), &list)); list.LatestError != "" {
			return errors.New(list.LatestError)
		}
		return nil
	})
	c.Members[0].Kill(t)
	c.Members[1].Kill(t)

	b.unbrokenChains(t, 3)
	b.requireLatest(t, revision)
}
