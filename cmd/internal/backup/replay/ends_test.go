package replay_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
)

func requireLatestFromEnds(t *testing.T, store objectstore.Store, want continuous.RestorePoint) {
	t.Helper()
	r := replay.Replayer{Backup: continuous.Backup{Store: store}}
	chains, err := replay.ChainsFor(t.Context(), r.Backup, replay.Target{})
	must(t, err)
	plan, err := r.Choose(t.Context(), chains, replay.Target{})
	must(t, err)
	result, err := r.Restore(t.Context(), plan, filepath.Join(t.TempDir(), "db"), nil)
	must(t, err)
	if result.RestorePoint.Index != want.Index {
		t.Fatalf("got %v, want %v", result.RestorePoint, want)
	}
}

func TestLatest_AgeAddsOnlyTheNamesOfBases(t *testing.T) {
	t.Parallel()
	memory := &storetest.Memory{}
	h := backuptest.New(t, memory, 1)
	const days = 5
	var seen [2]atomic.Int64 // requests and listed names
	for age := range seen {
		for range days {
			h.Base()
			puts(h, 1)
			for range 20 {
				h.Segment()
			}
		}
		store := objectstore.Observed{Store: memory, Progress: func(context.Context) { seen[age].Add(1) }}
		requireLatestFromEnds(t, store, h.RestorePoint())
	}
	if young, old := seen[0].Load(), seen[1].Load(); old != young+days {
		t.Errorf("the young archive took %d, and the old one %d", young, old)
	}
}

func TestVerify_ReadsTheSegmentsOfAnIdleClusterOnce(t *testing.T) {
	t.Parallel()
	memory := &storetest.Memory{}
	h := backuptest.New(t, memory, 1)
	const days, segmentsPerDay = 8, 50
	puts(h, 1)
	for range days {
		h.Now = h.Now.Add(24 * time.Hour)
		h.Base()
		for range segmentsPerDay {
			h.Segment()
		}
	}
	var seen atomic.Int64 // requests and listed names
	store := objectstore.Observed{Store: memory, Progress: func(context.Context) { seen.Add(1) }}
	v := verify(t, continuous.Backup{Store: store})
	if len(v.Faults) > 0 || v.Compared != days-1 || seen.Load() > 3*days*segmentsPerDay {
		t.Errorf("after %d requests and names: %+v", seen.Load(), v)
	}
	name := continuous.SegmentName(h.Chain, 3*segmentsPerDay/2)
	must(t, memory.Delete(t.Context(), name))
	must(t, memory.Create(t.Context(), name, []byte("damaged")))
	wantError(t, errors.Join(verify(t, continuous.Backup{Store: memory}).Faults...), name)
}

func TestLatest_AnEarlierBaseMakesUpForTheNewest(t *testing.T) {
	t.Parallel()
	store := &storetest.Memory{Overwrites: true}
	h := backuptest.New(t, store, 1)
	h.Base()
	puts(h, 2)
	part := continuous.PartName(h.Chain, filepath.Base(h.Base().Name), 2)
	must(t, store.Create(t.Context(), part, []byte("damaged")))
	requireLatestFromEnds(t, store, h.RestorePoint())
	must(t, store.Delete(t.Context(), part))
	requireLatestFromEnds(t, store, h.RestorePoint())
}

func TestLatest_ALargeSegmentAmongSmallOnes(t *testing.T) {
	t.Parallel()
	store := &storetest.Memory{}
	h := backuptest.New(t, store, 1)
	h.Base()
	value := make([]byte, 400<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it does not fail
	for i := range 100 {
		if i%40 == 39 {
			h.Apply(backuptest.Put("large", string(value), 0))
		}
		h.Segment()
	}
	requireLatestFromEnds(t, store, h.RestorePoint())
}

func TestLastOf_ListsOnePageOfALongChain(t *testing.T) {
	t.Parallel()
	memory := &storetest.Memory{}
	h := backuptest.New(t, memory, 1)
	want := h.Base()
	for range 5500 {
		want = h.Segment()
	}
	seen := 0
	a := continuous.Backup{Store: objectstore.Observed{Store: memory, Progress: func(context.Context) { seen++ }}}
	last, err := a.LastOf(t.Context(), backuptest.Cluster)
	must(t, err)
	if last.Name != want.Name || seen > 1000 {
		t.Errorf("got %s after %d requests and names, want %s", last.Name, seen, want.Name)
	}
}
