package storeactor

import (
	"sync/atomic"
	"testing"

	"troupe/storeactor/internal/storetest"
)

// The file is at its quota after the compaction, and an old reader may keep bbolt from reusing the freed pages.
func TestQuota_CompactedPagesCountForTheNextPut(t *testing.T) {
	const quota, value = 8 << 20, 200 << 10
	for _, pinned := range []bool{false, true} {
		var exceeded atomic.Bool
		s := newBoltStore(t, Config{QuotaBytes: quota, Notify: Notify{NoSpace: func() { exceeded.Store(true) }}})
		s.fill("a", quota/value+1, value)
		if s.sum(); !exceeded.Swap(false) {
			t.Fatal("more data than the quota, and no alarm")
		}
		// From here on the size does not depend on how the puts were grouped into commits.
		storetest.NoError(t, s.Defragment(s.ctx))
		view := s.View()
		if !pinned {
			view.Release()
		}
		s.compactAll()
		if sizes := s.Sizes(); sizes.Total < quota {
			t.Fatalf("the file is below its quota, which proves nothing: %+v", sizes)
		}
		s.do(storetest.PutOf("a", value))
		if s.sum(); exceeded.Load() {
			t.Error("the put after the compaction exceeds the quota")
		}
		if pinned {
			view.Release()
		}
	}
}

func TestQuota_TheAllowanceForUnusedPagesIsBounded(t *testing.T) {
	for name, c := range map[string]struct {
		sizes           FileSizes
		unwritten, want int64
	}{
		"full":         {FileSizes{Total: 1000, InUse: 1000}, 50, 1050},
		"few free":     {FileSizes{Total: 1000, InUse: 900}, 50, 950},
		"empty":        {FileSizes{Total: 1000, InUse: 10}, 50, 750},
		"pinned":       {FileSizes{Total: 1000, InUse: 1000, Pending: 990}, 50, 800},
		"large, empty": {FileSizes{Total: 2 << 30, InUse: 10}, 0, 2<<30 - 16<<20},
	} {
		if got := c.sizes.Projected(c.unwritten); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
