package wal

import (
	"errors"
	"os"
	"path"
	"testing"

	"troupe/raftactor/disk"
)

func TestSyncPoint_CountsOnlyBesideTheFilesThatItWasWrittenFor(t *testing.T) {
	for _, lost := range []int{0, 1, 2} { // whole segments
		for _, kind := range []string{"in place", "copy", "note of 0.5.0"} {
			_, d, names := syncedLog(t, true)
			kept := len(names) - lost
			for _, name := range names[kept:] {
				must(t, d.Remove(name))
			}
			for i, name := range names[:kept] {
				change(t, d, name, func(b []byte) []byte {
					if kind == "copy" {
						must(t, d.Remove(name))
					}
					if i == kept-1 {
						return b[:segmentHeadBytesMax/4]
					}
					return b
				})
			}
			if kind == "note of 0.5.0" {
				change(t, d, path.Join(readDir, SyncPointFile), func(b []byte) []byte { return b[:syncPointBytes] })
			}
			r, err := Inspect(d, readDir, 30)
			if kind != "copy" && !errors.Is(err, ErrDamaged) ||
				kind == "copy" && (err != nil || !r.Noted || r.OriginalLast != 45) {
				t.Errorf("%s, without %d segments: %+v, %v", kind, lost, r, err)
			}
			if writer, err := LastWriter(d, readDir); writer != readMeta || err != nil {
				t.Errorf("%s: the writer is %+v, %v", kind, writer, err)
			}
		}
	}
}

// A file system may give the copy the inode number of the segment that was just removed.
func TestSyncPoint_OnTheRealFileSystem(t *testing.T) {
	dir := path.Join(t.TempDir(), "wal")
	h := newHistory(t, disk.OS(), dir, 1)
	name := path.Join(dir, h.log.tail().name())
	must(t, errors.Join(h.log.RecordSyncs(), h.append(5), h.log.Sync()))
	older := make([]byte, h.log.offset)
	_, err := h.log.tail().file.ReadAt(older, 0)
	must(t, errors.Join(err, h.append(5), h.log.Close()))

	must(t, os.Truncate(name, int64(len(older))))
	if _, err := Inspect(disk.ReadOnly(), dir, 0); h.log.identities[0] != 0 && !errors.Is(err, ErrDamaged) {
		t.Errorf("records that are lost in place: %v", err)
	}
	// Birth times have the resolution of the kernel's tick, so a copy needs that long to differ.
	for range 1000 {
		must(t, errors.Join(os.Remove(name), os.WriteFile(name, older, 0o600)))
		if _, err = Inspect(disk.ReadOnly(), dir, 0); err == nil {
			return
		}
	}
	t.Errorf("an older copy: %v", err)
}
