package mvcc

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/schema"
)

// deleteRange executes a deletion that stands alone. Only its response can fail; without a match the revision stays.
func (m *Machine) deleteRange(r *pb.DeleteRangeRequest, waited bool) (*proto.Result, error) {
	w := m.begin(waited)
	op := w.deleteRequest(r)
	w.end()
	if !w.answers {
		return w.noResult()
	}
	return codec.NewResult(m.revision, &op), nil
}

// deleteRequest deletes all living keys of a range, in order.
func (w *writing) deleteRequest(r *pb.DeleteRangeRequest) codec.OpResult {
	m, op := w.m, codec.OpResult{Kind: codec.OpDelete}
	var b bulkDeletion
	for keys, more := schema.NewKeyRange(r.Key, r.RangeEnd), true; more; {
		m.visit(keys, func(e *keyEntry) bool { return !e.alive() || b.offer(e) })
		if more = len(b.doomed) == bulkStepKeys; more {
			if op.Deleted == 0 {
				w.expectDeletions(int(m.living(keys)))
			}
			keys.From = append(slices.Clone(b.doomed[bulkStepKeys-1].key), 0)
		}
		if r.PrevKv {
			op.Previous = w.appendHeads(op.Previous, b.doomed)
		}
		op.Deleted += int64(len(b.doomed))
		w.deleteOffered(&b)
	}
	if r.PrevKv {
		m.out.Tally.Ranges++
	}
	op.Revision = w.current()
	m.out.Tally.Deletes++
	return op
}

// appendHeads appends the entries' values for the response. It returns nil if there will be none.
func (w *writing) appendHeads(values [][]byte, entries []*keyEntry) [][]byte {
	for _, e := range entries {
		if !w.answers {
			return nil
		}
		value := w.m.mustHead(e)
		w.keepForResponse(value)
		values = append(values, value)
	}
	return values
}
