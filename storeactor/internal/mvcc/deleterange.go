package mvcc

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/schema"
)

// deleteRange executes a deletion that stands alone. It cannot fail; without a match the revision stays.
func (m *Machine) deleteRange(r *pb.DeleteRangeRequest) (*proto.Result, error) {
	w := m.begin()
	op := w.deleteRequest(r)
	w.end()
	return codec.NewResult(m.revision, &op), nil
}

// deleteRequest deletes all living keys of a range, in order.
func (w *writing) deleteRequest(r *pb.DeleteRangeRequest) codec.OpResult {
	op := codec.OpResult{Kind: codec.OpDelete}
	var doomed []*keyEntry
	var copier entryCopier
	w.m.visit(schema.NewKeyRange(r.Key, r.RangeEnd), func(e *keyEntry) bool {
		if e.alive() {
			doomed = append(doomed, copier.keep(e))
		}
		return true
	})
	if r.PrevKv {
		w.m.out.Tally.Ranges++
		op.Previous = make([][]byte, len(doomed))
		for i, e := range doomed {
			op.Previous[i] = w.m.mustHead(e)
		}
	}
	w.deleteAll(doomed)
	op.Deleted = int64(len(doomed))
	op.Revision = w.current()
	w.m.out.Tally.Deletes++
	return op
}
