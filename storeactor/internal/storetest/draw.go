package storetest

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"pgregory.net/rapid"
)

// The keys are few and related: prefixes of each other, neighbours, a zero byte, the highest byte.
var modelKeys = []string{"a", "a\x00", "aa", "ab", "b", "c\xff", "d"}

var modelEnds = []string{"", "", "\x00", "a", "a\x00", "ab", "b", "c", "e"}

// DrawKey draws one of a few related keys.
func DrawKey(t *rapid.T) []byte { return []byte(rapid.SampledFrom(modelKeys).Draw(t, "key")) }

// DrawEnd draws the end of a range.
func DrawEnd(t *rapid.T) []byte { return []byte(rapid.SampledFrom(modelEnds).Draw(t, "end")) }

func drawRevision(t *rapid.T, n *Naive) int64 {
	if rapid.IntRange(0, 2).Draw(t, "now") > 0 {
		return 0
	}
	return rapid.Int64Range(max(n.Compacted-1, -1), n.Revision+1).Draw(t, "rev")
}

func drawPut(t *rapid.T) *pb.PutRequest {
	p := &pb.PutRequest{Key: DrawKey(t), PrevKv: rapid.Bool().Draw(t, "prev")}
	if rapid.IntRange(0, 5).Draw(t, "ignore value") == 0 {
		p.IgnoreValue = true
	} else {
		p.Value = rapid.SampledFrom([][]byte{nil, []byte("x"), []byte("y"), bytes.Repeat([]byte("z"), 6000)}).Draw(t, "value")
	}
	switch rapid.IntRange(0, 5).Draw(t, "lease") {
	case 0:
		p.IgnoreLease = true
	case 1, 2:
		p.Lease = rapid.Int64Range(1, 3).Draw(t, "lease id")
	}
	return p
}

func drawDelete(t *rapid.T) *pb.DeleteRangeRequest {
	return &pb.DeleteRangeRequest{Key: DrawKey(t), RangeEnd: DrawEnd(t), PrevKv: rapid.Bool().Draw(t, "prev")}
}

// DrawRange draws a range with any options.
func DrawRange(t *rapid.T, n *Naive) *pb.RangeRequest {
	q := &pb.RangeRequest{
		Key: DrawKey(t), RangeEnd: DrawEnd(t), Revision: drawRevision(t, n),
		Limit:     rapid.SampledFrom([]int64{0, 0, 1, 2, 5}).Draw(t, "limit"),
		KeysOnly:  rapid.Bool().Draw(t, "keys only"),
		CountOnly: rapid.IntRange(0, 5).Draw(t, "count") == 0,
	}
	if rapid.Bool().Draw(t, "sorted") {
		q.SortOrder = pb.RangeRequest_SortOrder(rapid.IntRange(0, 2).Draw(t, "order"))
		q.SortTarget = pb.RangeRequest_SortTarget(rapid.IntRange(0, 4).Draw(t, "target"))
	}
	if rapid.IntRange(0, 3).Draw(t, "filtered") == 0 {
		bound := func(name string) int64 { return rapid.Int64Range(0, n.Revision).Draw(t, name) }
		q.MinModRevision, q.MaxModRevision = bound("min mod"), bound("max mod")
		q.MinCreateRevision, q.MaxCreateRevision = bound("min create"), bound("max create")
	}
	return q
}

func drawCompare(t *rapid.T, n *Naive) *pb.Compare {
	c := &pb.Compare{
		Key: DrawKey(t), RangeEnd: DrawEnd(t),
		Result: pb.Compare_CompareResult(rapid.IntRange(0, 3).Draw(t, "result")),
		Target: pb.Compare_CompareTarget(rapid.IntRange(0, 4).Draw(t, "target")),
	}
	number := rapid.Int64Range(0, n.Revision).Draw(t, "number")
	switch rapid.IntRange(0, 5).Draw(t, "union") {
	case 0:
		c.TargetUnion = &pb.Compare_Version{Version: rapid.Int64Range(0, 3).Draw(t, "version")}
	case 1:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: number}
	case 2:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: number}
	case 3:
		c.TargetUnion = &pb.Compare_Value{Value: []byte("x")}
	case 4:
		c.TargetUnion = &pb.Compare_Lease{Lease: rapid.Int64Range(0, 3).Draw(t, "lease")}
	}
	return c
}

// DrawOps draws the operations of one branch of a txn.
func DrawOps(t *rapid.T, n *Naive, depth int) []*pb.RequestOp {
	var ops []*pb.RequestOp
	for range rapid.IntRange(0, 3).Draw(t, "operations") {
		op := &pb.RequestOp{}
		switch kind := rapid.IntRange(0, 6).Draw(t, "kind"); {
		case kind < 2:
			op.Request = &pb.RequestOp_RequestRange{RequestRange: DrawRange(t, n)}
		case kind < 4:
			op.Request = &pb.RequestOp_RequestPut{RequestPut: drawPut(t)}
		case kind < 5 || depth == 0:
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: drawDelete(t)}
		default:
			op.Request = &pb.RequestOp_RequestTxn{RequestTxn: drawTxn(t, n, depth-1)}
		}
		ops = append(ops, op)
	}
	return ops
}

func drawTxn(t *rapid.T, n *Naive, depth int) *pb.TxnRequest {
	x := &pb.TxnRequest{}
	for range rapid.IntRange(0, 2).Draw(t, "compares") {
		x.Compare = append(x.Compare, drawCompare(t, n))
	}
	x.Success, x.Failure = DrawOps(t, n, depth), DrawOps(t, n, depth)
	return x
}

// DrawRequest draws a request that can enter the log.
func DrawRequest(t *rapid.T, n *Naive) *pb.InternalRaftRequest {
	switch kind := rapid.IntRange(0, 19).Draw(t, "request"); {
	case kind < 5:
		return &pb.InternalRaftRequest{Put: drawPut(t)}
	case kind < 7:
		return &pb.InternalRaftRequest{DeleteRange: drawDelete(t)}
	case kind < 12:
		return &pb.InternalRaftRequest{Txn: drawTxn(t, n, 2)}
	case kind < 16:
		return &pb.InternalRaftRequest{Range: DrawRange(t, n)}
	case kind < 17:
		rev := rapid.Int64Range(max(n.Compacted, 1), n.Revision+1).Draw(t, "compact")
		return &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: rev}}
	case kind < 19:
		return &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{
			ID: rapid.Int64Range(1, 3).Draw(t, "grant"), TTL: rapid.Int64Range(-1, 5).Draw(t, "ttl"),
		}}
	default:
		return &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: rapid.Int64Range(1, 3).Draw(t, "revoke")}}
	}
}
