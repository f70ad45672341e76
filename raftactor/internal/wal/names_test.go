package wal

import (
	"path"
	"strings"
	"testing"

	"troupe/raftactor/disk"
)

func TestErrors_NameASegmentAsItIsNowCalled(t *testing.T) {
	for cuts := range 2 {
		dir := path.Join(t.TempDir(), "wal")
		h := newHistory(t, disk.OS(), dir, 1)
		for range cuts {
			must(t, h.append(1))
			must(t, h.log.cut())
		}
		tail := h.log.tail()
		name := path.Join(dir, tail.name())
		file := tail.file
		must(t, h.log.Close())
		_, written := file.WriteAt([]byte("x"), 0)
		_, read := file.ReadAt(make([]byte, 1), 0)
		_, sized := file.Size()
		for i, err := range []error{written, read, sized, file.Sync(disk.CutTail), file.Truncate(0), file.Close()} {
			if err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("after %d cuts, call %d fails with %v, want the name %s", cuts, i, err, name)
			}
		}
	}
}
