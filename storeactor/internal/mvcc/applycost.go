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

// Applying an entry usually takes memory in proportion to the entry's size. But three operations can take far more
// memory for a request of a few bytes: the deletion of a range, the revocation of a lease (see leaseEnds), and a put
// with ignore_value, which stores the key's value again. A whole revision is written in one commit of the database, and
// stays in memory until that commit.
const (
	// Until its commit, a deleted key takes deletionKeyBytes plus recordCopies times the key's length, mostly inside
	// bbolt's transaction. Both numbers were measured, because bbolt does not export the types from which they could be
	// computed.
	deletionKeyBytes = 200
	recordCopies     = 3
	// keptValuesMin is the number of puts with ignore_value from which a request's values are measured in advance.
	keptValuesMin = 4
)

func deletionBytes(key []byte) int64 { return deletionKeyBytes + recordCopies*int64(len(key)) }

// replacementBytes estimates the memory for the new index entry that replaces e when the key of e is deleted. The
// result is 0 if e is nil or the key is deleted already. It is also 0 for a key whose entry is encoded in the bytes of
// an index leaf (see keyTree), because its deletion allocates no entry.
func (e *keyEntry) replacementBytes() int64 {
	if e == nil || !e.alive() || e.packable() {
		return 0
	}
	return int64(unsafe.Sizeof(*e)) + grownBy(e.closed) + grownBy(e.live.versions)
}

// grownBy returns an upper bound on the bytes that appending one element to list allocates.
func grownBy[T generation | proto.Version](list []T) int64 {
	if len(list) < cap(list) {
		return 0
	}
	return int64(max(2*len(list), 1)) * int64(unsafe.Sizeof(list[0]))
}

const (
	// tombstoneBytes is the memory that deleting a key adds to the index and to the table of checksums, until a compaction
	// frees it.
	tombstoneBytes = 32
	// spareBytes is the memory that a deletion may use without being covered by DeletionReserve. It comes out of the
	// memory that a member leaves for clients' requests even when the member's memory is otherwise full.
	spareBytes = 14 << 20
)

// DeletionReserve estimates the memory that a member must keep free for deletions. The amount is enough to revoke any
// lease with its keys, and to delete all keys in a series of smaller requests.
func DeletionReserve(s *State) int64 {
	lasting := s.replacementBytes / 2 // only half, because the replaced entries are freed
	leaseEnd := s.leaseEndBytes + min(lasting, s.leaseEndBytes)
	return max(lasting+leaseEnd-spareBytes, 0) + tombstoneBytes*int64(s.Keys)
}

// ApplyCost lists the operations of a request that may need more memory than the request's size suggests: range
// deletions, and puts with ignore_value. For a Txn, it includes the operations of all branches.
type ApplyCost struct {
	deleted    []schema.KeyRange
	keptValues [][]byte
}

// ApplyCostOf returns the ApplyCost of a request. costly is true if the request has a range deletion, or at least
// keptValuesMin puts with ignore_value.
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

// Bytes estimates the memory that each member needs to apply the operations. A key that lies in several of the deleted
// ranges counts only once.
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

// deletionBytes estimates the memory for the range deletions. It stops counting once the estimate exceeds the argument
// most.
func (c ApplyCost) deletionBytes(r *reader, most int64) (total int64) {
	slices.SortFunc(c.deleted, func(a, b schema.KeyRange) int { return bytes.Compare(a.From, b.From) })
	var counted []byte // the end of the ranges that were counted so far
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
