package doctor

import (
	"os"
	"path/filepath"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestFailingBackups(t *testing.T) {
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
