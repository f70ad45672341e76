package mvcc

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// measuredKeysMax is how many keys of a range LoadedBytes measures. The gateway has to guess the size of a range with
// more keys.
const measuredKeysMax = 16

// valueSizes is a function that returns the total size of the values in a range, or the size of one key's value.
// Revision 0 means the current revision.
type valueSizes func(key, end []byte, revision int64) int64

// LoadsValues reports whether a request may return or store again any stored values, so that LoadedBytes can be above
// 0. It inspects only the request.
func LoadsValues(r *pb.InternalRaftRequest) bool {
	return valueSizes(func(_, _ []byte, _ int64) int64 { return 1 }).ofRequest(r) > 0
}

// LoadedBytes estimates the memory for the stored values that a write request returns, or stores again because of
// ignore_value. It looks up the sizes of those values, but does not read the values. It measures only the first
// measuredKeysMax keys of each range.
func LoadedBytes(v *View, r *pb.InternalRaftRequest) (bytes int64, err error) {
	bytes = valueSizes(func(key, end []byte, revision int64) (total int64) {
		at, refusal := v.readRevision(proto.Revision(revision), v.revision)
		if refusal != nil || err != nil { // a compacted or future revision is reported when the entry is applied
			return 0
		}
		visited := 0
		v.visit(schema.NewKeyRange(key, end), func(e *keyEntry) bool {
			if f, exists := e.get(at); exists {
				var size int
				size, err = v.valueBytes(f.version)
				total += int64(size)
			}
			visited++
			return visited < measuredKeysMax && err == nil
		})
		return total
	}).ofRequest(r)
	return bytes, err
}

func (sizes valueSizes) ofRequest(r *pb.InternalRaftRequest) int64 {
	return sizes.ofPut(r.Put) + sizes.ofDeletion(r.DeleteRange) + sizes.ofTxn(r.Txn)
}

func (sizes valueSizes) ofPut(p *pb.PutRequest) int64 {
	switch {
	case p.GetIgnoreValue():
		return recordCopies * sizes(p.Key, nil, 0)
	case p.GetPrevKv():
		return sizes(p.Key, nil, 0)
	}
	return 0
}

func (sizes valueSizes) ofDeletion(d *pb.DeleteRangeRequest) int64 {
	if !d.GetPrevKv() {
		return 0
	}
	return sizes(d.Key, d.RangeEnd, 0)
}

func (sizes valueSizes) ofRange(q *pb.RangeRequest) int64 {
	if q == nil || q.KeysOnly || q.CountOnly {
		return 0
	}
	return sizes(q.Key, q.RangeEnd, q.Revision)
}

func (sizes valueSizes) ofTxn(t *pb.TxnRequest) int64 {
	if t == nil {
		return 0
	}
	return max(sizes.ofOps(t.Success), sizes.ofOps(t.Failure))
}

func (sizes valueSizes) ofOps(ops []*pb.RequestOp) (total int64) {
	for _, op := range ops {
		total += sizes.ofPut(op.GetRequestPut()) + sizes.ofDeletion(op.GetRequestDeleteRange()) +
			sizes.ofRange(op.GetRequestRange()) + sizes.ofTxn(op.GetRequestTxn())
	}
	return total
}
