package mvcc

import (
	"cmp"
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

var errTie = errors.New("two of the first keys have the same revision")

// wantsFirstByRevision reports whether a range request asks for a limited number of the oldest or newest keys, by
// create or mod revision. Locks and elections make such requests.
func wantsFirstByRevision(q *pb.RangeRequest) bool {
	return (q.SortTarget == pb.RangeRequest_CREATE || q.SortTarget == pb.RangeRequest_MOD) &&
		q.Limit > 0 && knownOrder(q.SortOrder)
}

// firstByRevision serves a range request for which wantsFirstByRevision is true. It returns the first Limit+1 items in
// the requested order, and the total number of keys in the range. It walks the index once, and keeps only those items
// in memory.
//
// If two of the items have the same revision, firstByRevision returns errTie, because only a sort of the whole range
// puts such items in the same order as etcd does.
func (r *reader) firstByRevision(q *pb.RangeRequest, keys schema.KeyRange,
	at proto.Revision) ([]rangeItem, int64, error) {
	best := selection{query: q}
	var count int64
	var failed error
	r.visit(keys, func(e *keyEntry) bool {
		f, ok := e.get(at)
		if !ok {
			return true
		}
		count++
		if passesFilters(q, f) {
			if !best.full() {
				failed = r.hold(rangeItemBytes + len(e.key))
			}
			best.offer(e.key, &f)
		}
		return failed == nil
	})
	if failed != nil {
		return nil, 0, failed
	}
	slices.SortFunc(best.items, best.compare)
	for i := 1; i < len(best.items); i++ {
		if best.compare(best.items[i-1], best.items[i]) == 0 {
			return nil, 0, errTie
		}
	}
	return best.items, count, nil
}

// selection keeps the Limit+1 items that come first in the query's sort order, among all items that are offered to it.
type selection struct {
	query *pb.RangeRequest
	// items has the selected items. Once the selection is full, items is a heap whose first element is the item that comes
	// last in the sort order.
	items []rangeItem
}

func (s *selection) full() bool { return int64(len(s.items)) > s.query.Limit }

func (s *selection) offer(lentKey []byte, f *found) {
	if !s.full() {
		s.items = append(s.items, rangeItem{key: slices.Clone(lentKey), found: *f})
		for i := len(s.items) / 2; s.full() && i >= 0; i-- {
			s.sink(i)
		}
		return
	}
	if last := &s.items[0]; s.rank(f) < s.rank(&last.found) {
		last.key = append(last.key[:0], lentKey...)
		last.found = *f
		s.sink(0)
	}
}

// sink moves the item at index i down the heap, until none of its children comes after it in the sort order.
func (s *selection) sink(i int) {
	for {
		latest := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(s.items); child++ {
			if s.rank(&s.items[child].found) > s.rank(&s.items[latest].found) {
				latest = child
			}
		}
		if latest == i {
			return
		}
		s.items[i], s.items[latest] = s.items[latest], s.items[i]
		i = latest
	}
}

func (s *selection) compare(a, b rangeItem) int {
	return cmp.Compare(s.rank(&a.found), s.rank(&b.found))
}

func (s *selection) rank(f *found) proto.Revision {
	revision := f.created
	if s.query.SortTarget == pb.RangeRequest_MOD {
		revision = f.version.Main
	}
	if s.query.SortOrder == pb.RangeRequest_DESCEND {
		return -revision
	}
	return revision
}
