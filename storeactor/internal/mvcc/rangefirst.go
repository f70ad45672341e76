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

// wantsFirstByRevision reports whether a range asks for the oldest or newest keys, as locks and elections do.
func wantsFirstByRevision(q *pb.RangeRequest) bool {
	return (q.SortTarget == pb.RangeRequest_CREATE || q.SortTarget == pb.RangeRequest_MOD) &&
		q.Limit > 0 && knownOrder(q.SortOrder)
}

// firstByRevision returns the first Limit+1 items of such a range in their order, and the number of its keys. It walks
// the index once and keeps nothing else. It returns errTie if two of the items have the same revision, because only the
// full sort puts those in etcd's order.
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

// selection keeps the first Limit+1 of the items that it is offered.
type selection struct {
	query *pb.RangeRequest
	// Once it is full, items is a heap that begins with the item that ranks last.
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

// sink moves an item down the heap until no child ranks after it.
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
