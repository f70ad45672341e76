//go:build unix

package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
)

func succeeds(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// pinnedWAL returns a directory with one segment, which is pinned through a symbolic link.
func pinnedWAL(t *testing.T) (d *Pinned, link, target string) {
	t.Helper()
	d = new(Pinned)
	link = filepath.Join(t.TempDir(), "link")
	target = filepath.Join(t.TempDir(), "wal")
	succeeds(t, d.MakeDir(target), os.Symlink(target, link), addSegment(d, link, 0), d.Pin(link, t.TempDir()))
	t.Cleanup(d.Unpin)
	return d, link, target
}

func addSegment(d *Pinned, dir string, number int) error {
	file, err := d.Create(dir + "/0.tmp")
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), d.Rename(dir+"/0.tmp", fmt.Sprintf("%s/%d.wal", dir, number)))
}

func TestPinned_CutsAndPurgesAreNoAlarm(t *testing.T) {
	d, dir, _ := pinnedWAL(t)
	var done atomic.Bool
	go func() {
		defer done.Store(true)
		for i := range 500 {
			if err := errors.Join(addSegment(d, dir, i+1), d.Remove(fmt.Sprintf("%s/%d.wal", dir, i))); err != nil {
				t.Error(err)
			}
		}
	}()
	for !done.Load() {
		if path := d.Misplaced(); path != "" {
			t.Errorf("false alarm for %s", path)
		}
	}
}

func TestPinned_AFailingStatIsNoAlarm(t *testing.T) {
	d, link, _ := pinnedWAL(t)
	succeeds(t, os.Remove(link), os.Symlink(link, link))
	if path := d.Misplaced(); path != "" {
		t.Errorf("false alarm for %s", path)
	}
}

func TestPinned_WritesFollowAMovedDirectory(t *testing.T) {
	d, dir, target := pinnedWAL(t)
	succeeds(t, os.Rename(target, target+".moved"), os.Mkdir(target, 0o700),
		os.WriteFile(target+"/1.wal", []byte("foreign"), 0o600), addSegment(d, dir, 1), d.Remove(dir+"/0.wal"))
	_, movedErr := os.Stat(target + ".moved/1.wal")
	content, err := os.ReadFile(target + "/1.wal")
	succeeds(t, movedErr, err)
	if string(content) != "foreign" || d.Misplaced() != dir+"/1.wal" {
		t.Errorf("the file at the path holds %q, and %q is misplaced", content, d.Misplaced())
	}
}

func TestPinned_ADeletedDirectoryFailsNoCut(t *testing.T) {
	d, dir, target := pinnedWAL(t)
	spare, err := d.Create(dir + "/1.tmp")
	succeeds(t, err)
	succeeds(t, os.RemoveAll(target), d.Rename(dir+"/1.tmp", dir+"/1.wal"), d.SyncDir(dir, CutDir), spare.Close())
	if _, err := d.Create(dir + "/0.tmp"); !Full(err) || d.Misplaced() == "" {
		t.Errorf("create: %v; misplaced: %q", err, d.Misplaced())
	}
}
