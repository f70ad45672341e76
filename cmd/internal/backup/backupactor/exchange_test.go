package backupactor

import (
	"context"
	"testing"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
)

// returning is a store whose first reads go to another one.
type returning struct {
	objectstore.Store
	other objectstore.Store
	reads int
}

func (r *returning) Read(ctx context.Context, name string, limit int64) ([]byte, error) {
	if r.reads--; r.reads >= 0 {
		return r.other.Read(ctx, name, limit)
	}
	return r.Store.Read(ctx, name, limit)
}

func chainInNewStore(t *testing.T, head *continuous.Header) *manualChain {
	return &manualChain{t: t, backup: continuous.Backup{Store: &storetest.Memory{}}, head: head}
}

func TestFollow_IgnoresASegmentOfAStoreThatHasGoneAgain(t *testing.T) {
	own := chainInNewStore(t, nil)
	own.addSegment(10, time.Second)
	other := chainInNewStore(t, own.head)
	other.addSegment(20, 2*time.Second)
	for reads := range 5 {
		w := &worker{backup: continuous.Backup{Store: &returning{own.backup.Store, other.backup.Store, reads}}}
		if m := w.follow(t.Context(), own.head); len(m.headers) > 0 {
			t.Errorf("the store returns after %d reads, and the member follows to %s", reads, m.headers[0].Name)
		}
	}
}

func TestStandby_MayJoinTheChainOfTheSameNameInAnotherStore(t *testing.T) {
	own, other := chainInNewStore(t, nil), chainInNewStore(t, nil)
	own.addSegment(10, time.Second)
	other.addSegment(11, time.Second)
	other.addSegment(20, 2*time.Second)
	member := newCore(Settings{FlushInterval: time.Second})
	member.state, member.chain.head, member.round = standby, own.head, &round{}
	member.onFollowed((&worker{backup: other.backup}).follow(t.Context(), own.head))
	if member.state != searching || member.search.broken != (chainRef{}) {
		t.Errorf("the member is %v, and shuns %v", member.state, member.search.broken)
	}
}
