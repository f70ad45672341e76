//go:build slow

package auto

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// loseEverything returns a cluster whose members are stopped and empty, and whose backup holds the key. Their old
// data directories have the suffix .old.
func loseEverything(t *testing.T) *clustertest.Cluster {
	t.Helper()
	c := clustertest.Start(t, clustertest.Options{Args: []string{auto, promoteEarly,
		"--backup-url=file://" + t.TempDir(), "--backup-flush-interval=1s"}})
	put(t, c.Members[0], "key")
	awaitBackup(t, c)
	for _, m := range c.Members {
		m.Kill(t)
		must(t, os.Rename(m.Dir, m.Dir+".old"))
	}
	return c
}

func awaitBackup(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	revision := c.Members[0].Status(t).Header.Revision
	clustertest.Retry(t, "the backup", func(context.Context) error {
		for _, m := range c.Members {
			if m.Metric(t, "troupe_archive_revision") >= float64(revision) {
				return nil
			}
		}
		return fmt.Errorf("revision %d is not restorable yet", revision)
	})
}

func TestEmptyMembersPrintTheCommandThatRestoresThem(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := loseEverything(t)
	for _, m := range c.Members {
		m.Launch(t)
	}
	for _, m := range c.Members[1:] {
		awaitPage(t, m, "/readyz", "--backup-url holds a backup. Restore it on m1 alone")
	}
	page := awaitPage(t, c.Members[0], "/readyz", "troupectl backup restore")
	awaitLog(t, c.Members[0], "troupectl backup restore")
	out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t),
		Args: []string{"--endpoints", c.Members[1].URL, "get", "key"}})
	if !strings.Contains(out.Stderr, "this member has no data yet") {
		t.Errorf("troupectl does not say what the member waits for:\n%s", out.Stderr)
	}
	command := page[strings.Index(page, "troupectl "):]
	shell := exec.CommandContext(t.Context(), "sh", "-c", command)
	shell.Env = append(shell.Environ(), "PATH="+filepath.Dir(harness.TroupeCtlPath(t)))
	if output, err := shell.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, output)
	}
	awaitVoters(t, "key", c.Members...)
}

func TestInitialRestoreActsOnlyWhenAllAreEmptyAndSupersedesTheOldData(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := loseEverything(t)
	for _, m := range c.Members {
		m.SetArgs("--initial-restore=latest")
		m.Launch(t)
	}
	awaitVoters(t, "key", c.Members...)
	first := c.Members[0]
	put(t, first, "later")
	wipe(t, first)
	first.Launch(t)
	if awaitVoters(t, "later", c.Members...); first.Log().Contains("restoring the cluster") {
		t.Error("a member of a running cluster has restored the backup")
	}

	c.AwaitSuccession(t)
	awaitBackup(t, c)
	for _, m := range c.Members {
		wipe(t, m)
		must(t, os.Rename(m.Dir+".old", m.Dir))
	}
	for _, m := range c.Members {
		m.Launch(t)
		awaitPage(t, m, "/readyz", "503 ", "a restore has replaced it", "a new --backup-url")
		awaitPage(t, m, "/livez", "200 ok")
		awaitLog(t, m, "a restore has replaced it")
	}
	awaitPage(t, first, "/metrics", `troupe_member_state{state="withheld"} 1`)
	out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t),
		Args: []string{"--endpoints", first.URL, "doctor"}})
	if said := strings.Join(strings.Fields(out.Stdout+out.Stderr), " "); !strings.Contains(said, "has replaced it") {
		t.Errorf("doctor says: %s", said)
	}
	elsewhere := "--backup-url=" + t.TempDir()
	for _, m := range c.Members {
		m.Terminate(t)
		m.SetArgs(elsewhere)
		m.Launch(t)
	}
	awaitVoters(t, "key", c.Members...)
}
