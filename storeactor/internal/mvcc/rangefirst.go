package mvcc

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// firstItemsMax is the highest limit for which selecting is cheaper than sorting, whatever the order of the revisions.
const firstItemsMax = 16

// wantsFirstByRevision reports whether a range asks for the few oldest or newest keys, as locks and elections do.
func wantsFirstByRevision(q *pb.RangeRequest) bool {
	return (q.SortTarget == pb.RangeRequest_CREATE || q.SortTarget == pb.RangeRequest_MOD) &&
		q.Limit > 0 && q.Limit <= firstItemsMax && !limitPushed(q) && knownOrder(q.SortOrder)
}

// firstByRevision returns the first Limit+1 items of such a range in their order, and the number of its keys. It walks
// the index once and keeps nothing else. It returns false if two of the items have the same revision, because only the
// full sort puts those in etcd's order.
func (r *reader) firstByRevision(q *pb.RangeRequest, keys schema.KeyRange,
	at proto.Revision) ([]rangeItem, int64, bool) {
	rank := func(f *found) proto.Revision {
		revision := f.created
		if q.SortTarget == pb.RangeRequest_MOD {
			revision = f.version.Main
		}
		if q.SortOrder == pb.RangeRequest_DESCEND {
			return -revision
		}
		return revision
	}
	var count int64
	items := make([]rangeItem, 0, q.Limit+1)
	r.visit(keys, func(e *keyEntry) bool {
		f, ok := e.get(at)
		if !ok {
			return true
		}
		count++
		if !passesFilters(q, f) {
			return true
		}
		place := len(items)
		for own := rank(&f); place > 0 && own < rank(&items[place-1].found); {
			place--
		}
		if place == cap(items) {
			return true
		}
		var key []byte
		if last := len(items) - 1; len(items) == cap(items) {
			key, items = items[last].key[:0], items[:last]
		}
		items = slices.Insert(items, place, rangeItem{key: append(key, e.key...), found: f})
		return true
	})
	for i := 1; i < len(items); i++ {
		if rank(&items[i-1].found) == rank(&items[i].found) {
			return nil, 0, false
		}
	}
	return items, count, true
}
