package mvcc

import (
	"bytes"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/schema"
)

// A range with a sort target can be read in chunks. Its keys then come in ascending order of that target, and keys with
// equal targets come in key order. Sorting needs a walk of the whole range, so one walk determines the keys of many
// chunks. That list of keys is called the plan.
//
// The plan is passed from one chunk to the next in RangeChunk.Next. It consists of the next keys, each preceded by its
// length. If the range ends after those keys, the plan ends with an empty key. Otherwise the next walk begins at the
// plan's last key.

const (
	// SortPlanBytesMax bounds the size of a plan, the list of the next keys of a sorted range that is read in chunks. A
	// plan may always have two keys, even if they exceed the bound.
	SortPlanBytesMax = 2 << 20
	// sortBytesMax bounds the size of the keys and values that a walk keeps after each sort. Between two sorts, the walk
	// may hold twice as much.
	sortBytesMax = 16 << 20
)

func (v *View) chunkSorted(into *codec.RangeResult, q *pb.RangeRequest, plan []byte, at proto.Revision,
	limit int64) (next []byte, err error) {
	if from, rest := firstPlanned(plan); len(rest) == 0 {
		if plan, err = v.planFrom(q, from, at); err != nil {
			return nil, err
		}
	}
	for {
		key, rest := firstPlanned(plan)
		if len(key) == 0 {
			return nil, nil
		}
		if len(rest) == 0 || int64(len(into.Kvs)) == limit || into.Bytes >= chunkBytesMax {
			return plan, nil
		}
		f, err := v.planned(key, at)
		if err != nil {
			return nil, err
		}
		kv, err := v.shown(q, key, f)
		if err != nil {
			return nil, err
		}
		into.Add(kv)
		plan = rest
	}
}

func firstPlanned(plan []byte) (key, rest []byte) {
	if len(plan) == 0 {
		return nil, nil
	}
	key, n := protowire.ConsumeBytes(plan)
	return key, plan[n:]
}

// ShortenPlan returns a copy of a plan that has only the plan's first key, so the next chunk sorts the range again. It
// returns nil if plan is nil.
func ShortenPlan(plan []byte) []byte {
	_, rest := firstPlanned(plan)
	return bytes.Clone(plan[:len(plan)-len(rest)])
}

// planned looks up a key of the plan, the list of the next keys of a sorted range that is read in chunks. An earlier
// walk has found that key at the same revision. If the key is gone, a compaction has removed it, and planned returns
// ErrCompacted.
func (v *View) planned(key []byte, at proto.Revision) (found, error) {
	if e := v.peek(key); e != nil {
		if f, ok := e.get(at); ok {
			return f, nil
		}
	}
	return found{}, schema.ErrCompacted
}

// planFrom walks the range, and returns the plan that begins with the key from. If from is nil, the plan begins with
// the first key in the sort order.
func (v *View) planFrom(q *pb.RangeRequest, from []byte, at proto.Revision) (plan []byte, err error) {
	window := sortWindow{compare: byTargetAndKey(q.SortTarget), limit: q.Limit}
	if from != nil {
		f, err := v.planned(from, at)
		if err != nil {
			return nil, err
		}
		first, err := v.sortable(q, from, f)
		if err != nil {
			return nil, err
		}
		window.first = &first
	}
	if err := v.fill(&window, q, at); err != nil {
		return nil, err
	}
	for i, item := range window.items {
		if i >= 2 && len(plan)+len(item.key) > SortPlanBytesMax {
			return plan, nil
		}
		plan = protowire.AppendBytes(plan, item.key)
	}
	if window.last == nil {
		plan = protowire.AppendBytes(plan, nil)
	}
	return plan, nil
}

// fill walks the range and offers each key to the window. It reports the window's peak memory to the view's meter.
func (v *View) fill(window *sortWindow, q *pb.RangeRequest, at proto.Revision) (failed error) {
	peak := 0
	v.visit(schema.NewKeyRange(q.Key, q.RangeEnd), func(e *keyEntry) bool {
		f, ok := e.get(at)
		if !ok {
			return true
		}
		var item rangeItem
		if item, failed = v.sortable(q, e.key, f); failed != nil {
			return false
		}
		if window.add(item); window.bytes > peak {
			failed = v.hold(window.bytes - peak)
			peak = window.bytes
		}
		return failed == nil
	})
	window.cut()
	return failed
}

// sortable returns the rangeItem for a key. It loads the key's value only if the range is sorted by value.
func (v *View) sortable(q *pb.RangeRequest, key []byte, f found) (item rangeItem, err error) {
	item = rangeItem{key: key, found: f}
	if q.SortTarget == pb.RangeRequest_VALUE {
		if item.kv, err = v.value(f); err == nil {
			item.value = mustParse(item.kv, f.version).Value
		}
	}
	return item, err
}

// sortWindow collects the items that come first in a sort order, using bounded memory.
type sortWindow struct {
	compare func(a, b rangeItem) int
	// limit is the request's limit. The window keeps one item more, which shows whether the range has further keys.
	limit int64
	// first and last bound the window: items that sort before first or after last are ignored. A nil pointer means no
	// bound.
	first, last *rangeItem
	items       []rangeItem
	bytes       int
}

func (w *sortWindow) add(item rangeItem) {
	if w.first != nil && w.compare(item, *w.first) < 0 || w.last != nil && w.compare(item, *w.last) > 0 {
		return
	}
	item.key = bytes.Clone(item.key)
	w.items = append(w.items, item)
	w.bytes += item.bytes()
	if w.isFull(len(w.items)/2, w.bytes/2) {
		w.cut()
	}
}

// isFull reports whether so many items of that total size fill the window, which collects the next keys in sort order
// during one walk of a range. A window always takes at least two items: one item to send, and one item at which the
// next walk begins.
func (w *sortWindow) isFull(items, bytes int) bool {
	return items >= 2 && (bytes >= sortBytesMax || w.limit > 0 && int64(items) > w.limit)
}

// cut sorts the items, and drops the last of them if they do not all fit into the window.
func (w *sortWindow) cut() {
	slices.SortFunc(w.items, w.compare)
	w.bytes = 0
	for i := range w.items {
		if w.isFull(i, w.bytes) {
			w.items = slices.Delete(w.items, i, len(w.items))
			w.last = new(w.items[i-1])
			return
		}
		w.bytes += w.items[i].bytes()
	}
}

func (i *rangeItem) bytes() int { return rangeItemBytes + len(i.key) + len(i.kv) }

func byTargetAndKey(target pb.RangeRequest_SortTarget) func(a, b rangeItem) int {
	return func(a, b rangeItem) int {
		if order := compareTargets(target, &a, &b); order != 0 {
			return order
		}
		return bytes.Compare(a.key, b.key)
	}
}
