package storetest

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// Naive is what the store should be, in the plainest form: the list of all changes ever made, from which every answer
// is computed by the words of the API's description. It shares no code with the store.
type Naive struct {
	Log       []NaiveChange
	Revision  int64
	Compacted int64
	Leases    map[int64]int64
}

// NaiveChange is one put or deletion.
type NaiveChange struct {
	Main, Sub int64
	Kv        *mvccpb.KeyValue // of a deletion the key alone
	Deleted   bool
}

// NewNaive makes an empty store.
func NewNaive() *Naive { return &Naive{Revision: 1, Compacted: -1, Leases: map[int64]int64{}} }

// NaiveIn reports whether k is in the range of key and end.
func NaiveIn(key, end, k string) bool {
	switch end {
	case "":
		return k == key
	case "\x00":
		return k >= key
	}
	return k >= key && k < end
}

// At gives what exists at a revision, in key order. The log may hold changes of an unfinished revision.
func (n *Naive) At(rev int64, key, end string) []*mvccpb.KeyValue {
	newest := map[string]NaiveChange{}
	for _, c := range n.Log {
		if c.Main <= rev && NaiveIn(key, end, string(c.Kv.Key)) {
			newest[string(c.Kv.Key)] = c
		}
	}
	var kvs []*mvccpb.KeyValue
	for _, c := range newest {
		if !c.Deleted {
			kvs = append(kvs, gproto.Clone(c.Kv).(*mvccpb.KeyValue))
		}
	}
	slices.SortFunc(kvs, func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
	return kvs
}

// One gives a key at a revision, nil if it does not exist.
func (n *Naive) One(rev int64, key string) *mvccpb.KeyValue {
	if kvs := n.At(rev, key, ""); len(kvs) > 0 {
		return kvs[0]
	}
	return nil
}

// naiveTxn is one revision in the making.
type naiveTxn struct {
	*Naive
	sub int64
}

func (n *naiveTxn) current() int64 {
	if n.sub > 0 {
		return n.Revision + 1
	}
	return n.Revision
}

func (n *Naive) write(f func(t *naiveTxn)) {
	t := &naiveTxn{Naive: n}
	f(t)
	n.Revision = t.current()
}

func (n *naiveTxn) add(kv *mvccpb.KeyValue, deleted bool) {
	n.Log = append(n.Log, NaiveChange{n.Revision + 1, n.sub, kv, deleted})
	n.sub++
}

func (n *Naive) checkPut(p *pb.PutRequest) error {
	if _, ok := n.Leases[p.Lease]; p.Lease != 0 && !ok {
		return schema.ErrLeaseNotFound
	}
	if (p.IgnoreLease || p.IgnoreValue) && n.One(n.Revision, string(p.Key)) == nil {
		return schema.ErrKeyNotFound
	}
	return nil
}

func (n *naiveTxn) put(p *pb.PutRequest) *pb.PutResponse {
	before := n.One(n.current(), string(p.Key))
	kv := &mvccpb.KeyValue{
		Key: p.Key, Value: p.Value, Lease: p.Lease,
		CreateRevision: n.Revision + 1, ModRevision: n.Revision + 1, Version: 1,
	}
	answer := &pb.PutResponse{}
	if before != nil {
		kv.CreateRevision, kv.Version = before.CreateRevision, before.Version+1
		if p.IgnoreValue {
			kv.Value = before.Value
		}
		if p.IgnoreLease {
			kv.Lease = before.Lease
		}
		if p.PrevKv {
			answer.PrevKv = before
		}
	}
	n.add(kv, false)
	answer.Header = &pb.ResponseHeader{Revision: n.Revision + 1}
	return answer
}

func (n *naiveTxn) delete(d *pb.DeleteRangeRequest) *pb.DeleteRangeResponse {
	answer := &pb.DeleteRangeResponse{}
	for _, kv := range n.At(n.current(), string(d.Key), string(d.RangeEnd)) {
		if d.PrevKv {
			answer.PrevKvs = append(answer.PrevKvs, kv)
		}
		n.add(&mvccpb.KeyValue{Key: kv.Key}, true)
		answer.Deleted++
	}
	answer.Header = &pb.ResponseHeader{Revision: n.current()}
	return answer
}

// Ranged follows the description of a range step by step.
func (n *Naive) Ranged(q *pb.RangeRequest, current int64) (*pb.RangeResponse, error) {
	rev := q.Revision
	if rev > current {
		return nil, schema.ErrFutureRevision
	}
	if rev <= 0 {
		rev = current
	}
	if rev < n.Compacted {
		return nil, schema.ErrCompacted
	}
	kvs := n.At(rev, string(q.Key), string(q.RangeEnd))
	answer := &pb.RangeResponse{Count: int64(len(kvs)), Header: &pb.ResponseHeader{Revision: current}}
	if q.CountOnly {
		return answer, nil
	}
	kvs = slices.DeleteFunc(kvs, func(kv *mvccpb.KeyValue) bool {
		return q.MaxModRevision != 0 && kv.ModRevision > q.MaxModRevision ||
			q.MinModRevision != 0 && kv.ModRevision < q.MinModRevision ||
			q.MaxCreateRevision != 0 && kv.CreateRevision > q.MaxCreateRevision ||
			q.MinCreateRevision != 0 && kv.CreateRevision < q.MinCreateRevision
	})
	naiveSort(q, kvs)
	if q.Limit > 0 && int64(len(kvs)) > q.Limit {
		kvs, answer.More = kvs[:q.Limit], true
	}
	for _, kv := range kvs {
		if q.KeysOnly {
			kv.Value = nil
		}
		answer.Kvs = append(answer.Kvs, kv)
	}
	return answer, nil
}

func naiveSort(q *pb.RangeRequest, kvs []*mvccpb.KeyValue) {
	if q.SortTarget == pb.RangeRequest_KEY && q.SortOrder != pb.RangeRequest_DESCEND {
		return
	}
	by := func(a, b *mvccpb.KeyValue) int {
		switch q.SortTarget {
		case pb.RangeRequest_KEY:
			return bytes.Compare(a.Key, b.Key)
		case pb.RangeRequest_VERSION:
			return cmp.Compare(a.Version, b.Version)
		case pb.RangeRequest_CREATE:
			return cmp.Compare(a.CreateRevision, b.CreateRevision)
		case pb.RangeRequest_MOD:
			return cmp.Compare(a.ModRevision, b.ModRevision)
		}
		return bytes.Compare(a.Value, b.Value)
	}
	sort.Slice(kvs, func(i, j int) bool {
		if q.SortOrder == pb.RangeRequest_DESCEND {
			i, j = j, i
		}
		return by(kvs[i], kvs[j]) < 0
	})
}

// choose evaluates the compares of the whole path.
func (n *Naive) choose(t *pb.TxnRequest, path map[*pb.TxnRequest]bool) {
	path[t] = true
	ops := t.Success
	for _, c := range t.Compare {
		if !n.compare(c) {
			path[t], ops = false, t.Failure
			break
		}
	}
	for _, op := range ops {
		if nested := op.GetRequestTxn(); nested != nil {
			n.choose(nested, path)
		}
	}
}

func (n *Naive) compare(c *pb.Compare) bool {
	kvs := n.At(n.Revision, string(c.Key), string(c.RangeEnd))
	if len(kvs) == 0 {
		if c.Target == pb.Compare_VALUE {
			return false
		}
		kvs = []*mvccpb.KeyValue{{}}
	}
	for _, kv := range kvs {
		var r int
		switch c.Target {
		case pb.Compare_VERSION:
			r = cmp.Compare(kv.Version, c.GetVersion())
		case pb.Compare_CREATE:
			r = cmp.Compare(kv.CreateRevision, c.GetCreateRevision())
		case pb.Compare_MOD:
			r = cmp.Compare(kv.ModRevision, c.GetModRevision())
		case pb.Compare_VALUE:
			r = bytes.Compare(kv.Value, c.GetValue())
		case pb.Compare_LEASE:
			r = cmp.Compare(kv.Lease, c.GetLease())
		}
		ok := map[pb.Compare_CompareResult]bool{
			pb.Compare_EQUAL: r == 0, pb.Compare_NOT_EQUAL: r != 0, pb.Compare_GREATER: r > 0, pb.Compare_LESS: r < 0,
		}[c.Result]
		if !ok {
			return false
		}
	}
	return true
}

func naiveOps(t *pb.TxnRequest, path map[*pb.TxnRequest]bool) []*pb.RequestOp {
	if path[t] {
		return t.Success
	}
	return t.Failure
}

func (n *Naive) check(t *pb.TxnRequest, path map[*pb.TxnRequest]bool) error {
	for _, op := range naiveOps(t, path) {
		var err error
		if q := op.GetRequestRange(); q != nil && q.Revision != 0 {
			if q.Revision > n.Revision {
				err = schema.ErrFutureRevision
			} else if q.Revision < n.Compacted {
				err = schema.ErrCompacted
			}
		} else if p := op.GetRequestPut(); p != nil {
			err = n.checkPut(p)
		} else if nested := op.GetRequestTxn(); nested != nil {
			err = n.check(nested, path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (n *naiveTxn) txn(t *pb.TxnRequest, path map[*pb.TxnRequest]bool) *pb.TxnResponse {
	answer := &pb.TxnResponse{Header: &pb.ResponseHeader{}, Succeeded: path[t]}
	for _, op := range naiveOps(t, path) {
		one := &pb.ResponseOp{}
		switch v := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			ranged, err := n.Ranged(v.RequestRange, n.current())
			if err != nil {
				panic(fmt.Sprint("a checked range failed: ", err))
			}
			one.Response = &pb.ResponseOp_ResponseRange{ResponseRange: ranged}
		case *pb.RequestOp_RequestPut:
			one.Response = &pb.ResponseOp_ResponsePut{ResponsePut: n.put(v.RequestPut)}
		case *pb.RequestOp_RequestDeleteRange:
			one.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: n.delete(v.RequestDeleteRange)}
		case *pb.RequestOp_RequestTxn:
			one.Response = &pb.ResponseOp_ResponseTxn{ResponseTxn: n.txn(v.RequestTxn, path)}
		}
		answer.Responses = append(answer.Responses, one)
	}
	return answer
}

// Apply executes a request and gives the answer without header.
func (n *Naive) Apply(r *pb.InternalRaftRequest) (answer gproto.Message, err error) {
	switch {
	case r.Put != nil:
		if err = n.checkPut(r.Put); err == nil {
			n.write(func(t *naiveTxn) { a := t.put(r.Put); a.Header = nil; answer = a })
		}
	case r.DeleteRange != nil:
		n.write(func(t *naiveTxn) { a := t.delete(r.DeleteRange); a.Header = nil; answer = a })
	case r.Range != nil:
		var a *pb.RangeResponse
		if a, err = n.Ranged(r.Range, n.Revision); err == nil {
			a.Header, answer = nil, a
		}
	case r.Txn != nil:
		path := map[*pb.TxnRequest]bool{}
		n.choose(r.Txn, path)
		if err = n.check(r.Txn, path); err == nil {
			n.write(func(t *naiveTxn) { a := t.txn(r.Txn, path); a.Header = nil; answer = a })
		}
	case r.Compaction != nil:
		switch {
		case r.Compaction.Revision <= n.Compacted:
			err = schema.ErrCompacted
		case r.Compaction.Revision > n.Revision:
			err = schema.ErrFutureRevision
		default:
			n.Compacted, answer = r.Compaction.Revision, &pb.CompactionResponse{}
		}
	case r.LeaseGrant != nil:
		if _, ok := n.Leases[r.LeaseGrant.ID]; ok {
			err = schema.ErrLeaseExists
			break
		}
		ttl := max(r.LeaseGrant.TTL, RigLeaseTTLMin)
		n.Leases[r.LeaseGrant.ID] = ttl
		answer = &pb.LeaseGrantResponse{ID: r.LeaseGrant.ID, TTL: ttl}
	case r.LeaseRevoke != nil:
		answer, err = n.revoke(r.LeaseRevoke.ID)
	}
	return answer, err
}

func (n *Naive) revoke(id int64) (gproto.Message, error) {
	if _, ok := n.Leases[id]; !ok {
		return nil, schema.ErrLeaseNotFound
	}
	n.write(func(t *naiveTxn) {
		for _, key := range n.Attached(id) {
			t.delete(&pb.DeleteRangeRequest{Key: []byte(key)})
		}
	})
	delete(n.Leases, id)
	return &pb.LeaseRevokeResponse{}, nil
}

// Attached lists the keys of a lease in order.
func (n *Naive) Attached(id int64) []string {
	var keys []string
	for _, kv := range n.At(n.Revision, "\x00", "\x00") {
		if kv.Lease == id {
			keys = append(keys, string(kv.Key))
		}
	}
	return keys
}

// Kept lists the versions that a file compacted at n.compacted must still have: all above it, and per key the newest
// at or below it unless that is an older tombstone; and of a key deleted and created again at it, the first tombstone
// there too.
func (n *Naive) Kept() []string {
	newest := map[string]int{}
	tombstone := map[string]int{}
	keep := map[int]bool{}
	for i, c := range n.Log {
		key := string(c.Kv.Key)
		if c.Main > n.Compacted {
			keep[i] = true
			continue
		}
		newest[key] = i
		if _, ok := tombstone[key]; c.Deleted && c.Main == n.Compacted && !ok {
			tombstone[key] = i
		}
	}
	for _, i := range newest {
		keep[i] = !n.Log[i].Deleted
	}
	for _, i := range tombstone {
		keep[i] = true
	}
	var all []string
	for i, c := range n.Log {
		if keep[i] {
			v := proto.Version{Main: proto.Revision(c.Main), Sub: proto.SubRevision(c.Sub)}
			all = append(all, VersionText(v, c.Deleted)+"="+string(c.Kv.Key))
		}
	}
	return all
}

// VersionText prints a version, a tombstone with a t.
func VersionText(v proto.Version, tombstone bool) string {
	if tombstone {
		return fmt.Sprintf("%d/%dt", v.Main, v.Sub)
	}
	return fmt.Sprintf("%d/%d", v.Main, v.Sub)
}

// RigLeaseTTLMin is the least time to live that the stores of the tests grant.
const RigLeaseTTLMin = 2
