package wal

import (
	"math"
	"testing"

	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// The histories have overwritten entries, purged segments, and snapshots of the member and of leaders.
func TestReachBack_ReturnsAllThatTheExtentPromises(t *testing.T) {
	reached := 0
	for seed := range uint64(40) {
		d := smallSegments(seed)
		h := newHistory(t, d, readDir, seed)
		for range 60 {
			must(t, h.step())
		}
		must(t, h.log.Sync())
		must(t, h.log.AppendSnapshot(h.record(h.commit)))
		must(t, h.log.Release(proto.Index(h.commit)))
		must(t, h.log.Purge(1+int(seed%8)))
		extent := h.log.Extent()
		must(t, h.log.Close())
		if uint64(extent.Last) != h.last || uint64(extent.LastTerm) != h.entries[h.last].GetTerm() ||
			uint64(extent.HeldAfter) < h.installed {
			t.Fatalf("seed %d: %+v, but the log ends at %d and has a snapshot at %d", seed, extent, h.last, h.installed)
		}
		start, err := Inspect(d, readDir, math.MaxUint64)
		must(t, err)
		r, err := ReachBack(d, readDir, start, 0)
		must(t, err)
		if r.After > extent.HeldAfter || uint64(r.After) < h.installed || r.Last() != extent.Last {
			t.Fatalf("seed %d: read %d to %d of %+v", seed, r.After, r.Last(), extent)
		}
		if term := uint64(r.AfterTerm); term != 0 && term != h.entries[uint64(r.After)].GetTerm() {
			t.Fatalf("seed %d: term %d at %d", seed, term, r.After)
		}
		for i, e := range r.Entries {
			if want := h.entries[uint64(r.After)+uint64(i)+1]; !protobuf.Equal(e, want) {
				t.Fatalf("seed %d: got %v, want %v", seed, e, want)
			}
		}
		reached += int(start.After - r.After)
		log, _, err := Open(d, readDir, Options{})
		must(t, err)
		if got := log.Extent(); got.Last != extent.Last || got.LastTerm != extent.LastTerm ||
			got.HeldAfter > extent.HeldAfter || log.Released() == 0 && got.HeldAfter < r.After {
			t.Fatalf("seed %d: %+v after a restart, %+v before", seed, got, extent)
		}
		must(t, log.Close())
	}
	if reached == 0 {
		t.Error("no entry before a snapshot record was read")
	}
}
