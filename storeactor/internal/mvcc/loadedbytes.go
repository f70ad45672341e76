package mvcc

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/schema"
)

// measuredKeysMax is how many keys of a range LoadedBytes looks at. The gateway guesses the size of a longer one.
const measuredKeysMax = 16

// valueSizes returns the size of the values in a range, which may be one key.
type valueSizes func(key, end []byte) int64

// LoadsValues reports whether LoadedBytes can be above 0. It looks only at the request.
func LoadsValues(r *pb.InternalRaftRequest) bool {
	return valueSizes(func(_, _ []byte) int64 { return 1 }).ofRequest(r) > 0
}

// LoadedBytes estimates the memory for the stored values that a write returns or keeps. It reads none of them.
func LoadedBytes(v *View, r *pb.InternalRaftRequest) (bytes int64, err error) {
	add := func(total *int64, e *keyEntry) {
		if e != nil && e.alive() && err == nil {
			var size int
			size, err = v.valueBytes(e.live.last())
			*total += int64(size)
		}
	}
	bytes = valueSizes(func(key, end []byte) (total int64) {
		if len(end) == 0 {
			add(&total, v.peek(key))
			return total
		}
		visited := 0
		v.visit(schema.NewKeyRange(key, end), func(e *keyEntry) bool {
			add(&total, e)
			visited++
			return visited < measuredKeysMax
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
		return recordCopies * sizes(p.Key, nil)
	case p.GetPrevKv():
		return sizes(p.Key, nil)
	}
	return 0
}

func (sizes valueSizes) ofDeletion(d *pb.DeleteRangeRequest) int64 {
	if !d.GetPrevKv() {
		return 0
	}
	return sizes(d.Key, d.RangeEnd)
}

func (sizes valueSizes) ofRange(q *pb.RangeRequest) int64 {
	if q == nil || q.KeysOnly || q.CountOnly {
		return 0
	}
	return sizes(q.Key, q.RangeEnd)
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
