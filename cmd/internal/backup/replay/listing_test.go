package replay_test

import (
	"context"
	"slices"
	"testing"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
)

// skipping leaves objects out of its listings, as a directory may do with those that are created meanwhile.
type skipping struct {
	objectstore.Store
	names []string
}

func (s skipping) List(ctx context.Context, r objectstore.Range, visit func(objectstore.Item)) error {
	return s.Store.List(ctx, r, func(item objectstore.Item) {
		if !slices.Contains(s.names, r.Dir+"/"+item.Name) {
			visit(item)
		}
	})
}

func TestRestore_SegmentsThatAListingSkipsAreNotMissing(t *testing.T) {
	t.Parallel()
	store := skipping{Store: &storetest.Memory{}}
	h := backuptest.New(t, store, 1)
	h.Base()
	for _, skipped := range []bool{false, true, true, false, true, false} {
		puts(h, 1)
		if segment := h.Segment(); skipped {
			store.names = append(store.names, segment.Name)
		}
	}
	r, err := restore(t, continuous.Backup{Store: store}, replay.Target{})
	if must(t, err); r.RestorePoint.Index != h.RestorePoint().Index || len(r.warnings) > 0 {
		t.Errorf("got %+v, want %+v", r, h.RestorePoint())
	}
}
