package backupactor

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
)

// metered counts requests, and the segments that listings return.
type metered struct {
	objectstore.Store
	creates, reads, listedSegments atomic.Int64
}

func (m *metered) Create(ctx context.Context, name string, data []byte) error {
	m.creates.Add(1)
	return m.Store.Create(ctx, name, data)
}

func (m *metered) Read(ctx context.Context, name string, limit int64) ([]byte, error) {
	m.reads.Add(1)
	return m.Store.Read(ctx, name, limit)
}

func (m *metered) List(ctx context.Context, r objectstore.Range, visit func(objectstore.Item)) error {
	return m.Store.List(ctx, r, func(item objectstore.Item) {
		if strings.HasSuffix(r.Dir, "/log") {
			m.listedSegments.Add(1)
		}
		visit(item)
	})
}

// docs/object-stores.md states these numbers per month.
func TestActor_RequestsOfThreeBusyMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, h := &metered{Store: &storetest.Memory{}}, newHistory(1)
		a, b, c := spawn(t, store, h, 1, nil), spawn(t, store, h, 2, nil), spawn(t, store, h, 3, nil)
		write(maintenanceInterval-time.Minute, a, b, c)
		if _, err := a.TakeBase(t.Context()); err != nil {
			t.Fatal(err)
		}
		creates, reads, listed := store.creates.Load(), store.reads.Load(), store.listedSegments.Load()
		const flushes = 100 // these include the maintenance of both standbys
		write(flushes*3*time.Second, a, b, c)
		wantFresh(t, a, b, c)
		creates, reads, listed = store.creates.Load()-creates, store.reads.Load()-reads, store.listedSegments.Load()-listed
		listed -= 2 * int64(maintenanceInterval/(3*time.Second)) // so short a chain is also listed in full
		if creates > flushes+1 || reads > 11*flushes || listed <= 0 || listed > flushes {
			t.Errorf("%d flushes took %d writes and %d reads, and listed %d segments", flushes, creates, reads, listed)
		}
		t.Log(creates, reads, listed)
	})
}

func TestListingPause_GrowsWithTheBackup(t *testing.T) {
	for segments, want := range map[uint64]time.Duration{999: 0, 7 * 28_800: 201 * time.Minute} {
		span := continuous.Span{Bases: []*continuous.Header{{Base: &continuous.Base{Segment: 5}}}, Last: 5 + segments}
		if got := listingPause([]continuous.Span{span}); got != want {
			t.Errorf("%d segments: got %v, want %v", segments, got, want)
		}
	}
}
