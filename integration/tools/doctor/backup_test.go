//go:build slow

package doctor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/cmd/s3test"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestFailingBackups(t *testing.T) {
	harness.Slow(t)
	// The link lets the test replace the directory atomically.
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "backups")
	point := func(target string) {
		must(t, os.Symlink(target, link+".new"))
		must(t, os.Rename(link+".new", link))
	}
	point(dir)
	c := newCluster(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe),
		Args: []string{"--backup-dir", link, "--backup-interval=1s"}})
	c.Start(t)
	o := operator{t: t, at: c.Members[0]}
	o.healthy("backups")
	point(filepath.Join(dir, "unmounted"))
	f, _ := o.finds("its latest scheduled backup failed")
	if saved, _ := os.ReadDir(o.apply(f)); len(saved) != 1 {
		t.Errorf("saved %v", saved)
	}
	point(dir)
	o.healthy("backups")
}

func TestStoreWithoutConditionalWritesKeepsTheChainOfARemovedMember(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	for name, mode := range map[string]s3test.Conditions{"ignored": s3test.Ignore, "400": s3test.RejectAsBadRequest} {
		t.Run(name, func(t *testing.T) {
			store := s3test.NewFake(t)
			store.Set(s3test.Behavior{Conditions: mode})
			url := store.URL("backup")
			c := grow(t, clustertest.Options{Kinds: clustertest.Of(2, harness.Troupe), Env: store.Env(),
				Args: []string{"--backup-url", url, "--backup-flush-interval=100ms"}})
			o := operator{t: t, at: c.Leader(t), env: store.Env()}
			removed := c.Others(o.at)[0]
			harness.Eventually(t, clustertest.Timeout, "both members have a base", func() error {
				if o.at.Metric(t, "troupe_archive_restorable")+removed.Metric(t, "troupe_archive_restorable") < 2 {
					return errors.New("not yet")
				}
				return nil
			})
			o.apply(finding{Commands: []string{fmt.Sprintf("troupectl --endpoints=%s member remove %x", o.at.URL, removed.ID)}})
			removed.ExitCode(t)
			harness.Eventually(t, clustertest.Timeout, "doctor names the chain", func() error {
				if out := o.run("doctor", lenient...).Stdout; !strings.Contains(out, fmt.Sprintf("-%x-0001. Keep", removed.ID)) {
					return errors.New(out)
				}
				return nil
			})
			o.at.Terminate(t)
			contains(t, o.succeeds("backup", "verify", "--url", url).Stdout, "is valid")
		})
	}
}
