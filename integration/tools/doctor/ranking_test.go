//go:build slow

package doctor

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

type choice struct {
	Commands []string
	Steps    []struct{ Command string }
}

// A member misses a write that the backup gets, and then the others are lost.
func TestTheFirstChoiceKeepsWhatOnlyTheBackupHas(t *testing.T) {
	harness.Slow(t)
	url := t.TempDir()
	c := grow(t, clustertest.Options{Args: []string{"--backup-url", url, "--backup-flush-interval=50ms"}})
	o := operator{t: t, at: c.Leader(t)}
	survivor := c.Others(o.at)[0]
	harness.Eventually(t, clustertest.Timeout, "the survivor knows the backup", func() error {
		_, err := os.Stat(filepath.Join(survivor.Dir, "member/backup-chains"))
		return err
	})
	survivor.Terminate(t)
	o.succeeds("put", "last", "acknowledged")
	harness.Eventually(t, clustertest.Timeout, "the backup has the write", func() error {
		if out := o.run("backup", "export", "last", "--exact", "--url", url); out.Code != 0 {
			return fmt.Errorf("%+v", out)
		}
		return nil
	})
	for _, m := range c.Others(survivor) {
		m.Kill(t)
	}
	survivor.SetArgs("--election-timeout=500")
	survivor.Launch(t)
	o.at = survivor
	// A run that begins before the member listens lacks the member list, and reports that first.
	o.finds("the backup reaches further")
	_, r := o.finds("the backup reaches further")
	advice := r.Findings[0]
	contains(t, advice.Choices[0].Commands[0], "backup restore")
	survivor.Terminate(t)

	paste := recoveryShell(t, "BACKUP_URL="+url, "DATA_DIR="+survivor.Dir, fmt.Sprint("OWNER=", os.Getuid()))
	paste(`mkdir copies && mv "$DATA_DIR" copies/` + survivor.Name)
	contains(t, paste("troupectl data verify copies/* --rank").Stdout, "backup was not compared")
	var ranking struct{ Choices []choice }
	must(t, json.Unmarshal([]byte(paste(advice.Commands[0]+" -w json").Stdout), &ranking))
	contains(t, paste(ranking.Choices[1].Commands[0]+" && rm -r recovered.etcd").Stderr, "has a continuous backup")
	paste(ranking.Choices[0].Commands[0])
	for _, step := range ranking.Choices[0].Steps {
		paste(step.Command)
	}
	survivor.Start(t)
	contains(t, o.succeeds("get", "last").Stdout, "acknowledged")
}

// recoveryShell returns a function that runs commands in one directory. They must succeed.
func recoveryShell(t *testing.T, env ...string) func(command string) harness.Output {
	dir := t.TempDir()
	return func(command string) harness.Output {
		t.Helper()
		script := strings.Join([]string{`cd "$1"`, `troupectl() { "$0" "$@"; }`, command}, "\n")
		out := harness.Run(t, harness.Command{Program: "/bin/sh", Env: env,
			Args: []string{"-c", script, harness.TroupeCtlPath(t), dir}})
		if out.Code != 0 {
			t.Fatalf("%s: %+v", command, out)
		}
		return out
	}
}
