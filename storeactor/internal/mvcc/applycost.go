package mvcc

import (
	"bytes"
	"math"
	"slices"
	"unsafe"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// Most entries need memory in proportion to their size. Two operations need any amount for a few bytes: the deletion of
// a range, and a put that keeps its key's value. A revision is one commit of the database, and is in memory until then.
const (
	// A deleted key takes deletionKeyBytes, mostly in bbolt's transaction, and its length recordCopies times. That is
	// measured, because bbolt hides its types.
	deletionKeyBytes = 200
	recordCopies     = 3
	// keptValuesMin is how many puts that keep their value are worth a look at its size.
	keptValuesMin = 4
)

func deletionBytes(key []byte) int64 { return deletionKeyBytes + recordCopies*int64(len(key)) }

// replacementBytes is what withTombstone allocates for an entry, which may be nil. A packed key needs none of that.
func (e *keyEntry) replacementBytes() int64 {
	if e == nil || !e.alive() || e.packable() {
		return 0
	}
	return int64(unsafe.Sizeof(*e)) + grownBy(e.closed) + grownBy(e.live.versions)
}

// grownBy returns at most how many bytes an append to the list allocates.
func grownBy[T generation | proto.Version](list []T) int64 {
	if len(list) < cap(list) {
		return 0
	}
	return int64(max(2*len(list), 1)) * int64(unsafe.Sizeof(list[0]))
}

const (
	// tombstoneBytes is what a deleted key adds to the index and the checksums, until a compaction frees it.
	tombstoneBytes = 32
	// spareBytes is what a deletion may take of the memory that even a full member leaves to clients.
	spareBytes = 14 << 20
)

// DeletionReserve estimates the memory that a member must keep free, so that any lease can end and all keys can be
// deleted in parts.
func DeletionReserve(s *State) int64 {
	lasting := s.replacementBytes / 2 // the entries that are replaced free the other half
	leaseEnd := s.leaseEndBytes + min(lasting, s.leaseEndBytes)
	return max(lasting+leaseEnd-spareBytes, 0) + tombstoneBytes*int64(s.Keys)
}

// ApplyCost lists the operations of a request that may need more memory than their size. It includes all branches of a
// transaction.
type ApplyCost struct {
	deleted    []schema.KeyRange
	keptValues [][]byte
}

// ApplyCostOf returns those operations, and whether there are any.
func ApplyCostOf(r *pb.InternalRaftRequest) (c ApplyCost, costly bool) {
	c.addDeletion(r.DeleteRange)
	c.addTxn(r.Txn)
	return c, len(c.deleted) > 0 || len(c.keptValues) >= keptValuesMin
}

func (c *ApplyCost) addDeletion(d *pb.DeleteRangeRequest) {
	if len(d.GetRangeEnd()) > 0 {
		c.deleted = append(c.deleted, schema.NewKeyRange(d.Key, d.RangeEnd))
	}
}

func (c *ApplyCost) addTxn(t *pb.TxnRequest) {
	for _, branch := range [...][]*pb.RequestOp{t.GetSuccess(), t.GetFailure()} {
		for _, op := range branch {
			switch op := op.GetRequest().(type) {
			case *pb.RequestOp_RequestDeleteRange:
				c.addDeletion(op.RequestDeleteRange)
			case *pb.RequestOp_RequestTxn:
				c.addTxn(op.RequestTxn)
			case *pb.RequestOp_RequestPut:
				if op.RequestPut.GetIgnoreValue() {
					c.keptValues = append(c.keptValues, op.RequestPut.Key)
				}
			}
		}
	}
}

// Bytes estimates the memory that every member needs for the operations. A key that several ranges delete counts once.
func (c ApplyCost) Bytes(v *View) (total int64, err error) {
	for _, key := range c.keptValues {
		size, err := HeadBytes(v, key)
		if err != nil {
			return 0, err
		}
		total += recordCopies * size
	}
	return total + c.deletionBytes(&v.reader, math.MaxInt64), nil
}

// deletionBytes estimates the memory for the deletions. It stops counting once the estimate exceeds most.
func (c ApplyCost) deletionBytes(r *reader, most int64) (total int64) {
	slices.SortFunc(c.deleted, func(a, b schema.KeyRange) int { return bytes.Compare(a.From, b.From) })
	var counted []byte // the ranges so far end here
	for _, keys := range c.deleted {
		if bytes.Compare(keys.From, counted) < 0 {
			keys.From = counted
		}
		r.visit(keys, func(e *keyEntry) bool {
			if e.alive() {
				total += deletionBytes(e.key) + e.replacementBytes()
			}
			return total <= most
		})
		if schema.OpenEnded(keys) {
			break
		}
		if !keys.Empty() {
			counted = keys.To
		}
	}
	return total
}
