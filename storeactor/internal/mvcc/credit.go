package mvcc

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// A deletion or a request counts as large if it needs more memory than the credit's limit divided by largeCostDivisor.
const largeCostDivisor = 4

// credit tracks the memory of the changes that the store has executed, but that are not yet committed to the database.
// HasCredit uses it to keep the store from getting too far ahead of the disk.
type credit struct {
	outstanding int64
	// payload is the size of the keys and values of the uncommitted changes, without their overhead in memory. The
	// database will grow by roughly this amount.
	payload int64
	sent    []creditEntry
	// deletion is the element of sent that has the most deletionBytes. It is reset when a checkpoint commits that element.
	deletion creditEntry
}

type creditEntry struct {
	index                         proto.Index
	bytes, payload, deletionBytes int64
}

func (c *credit) take(e creditEntry) {
	c.outstanding += e.bytes
	c.payload += e.payload
	c.sent = append(c.sent, e)
	if e.deletionBytes > c.deletion.deletionBytes {
		c.deletion = e
	}
}

// settle returns the credit for all changes up to the given raft index, which a checkpoint has committed.
func (c *credit) settle(index proto.Index) {
	n := 0
	for n < len(c.sent) && c.sent[n].index <= index {
		c.outstanding -= c.sent[n].bytes
		c.payload -= c.sent[n].payload
		n++
	}
	c.sent = append(c.sent[:0], c.sent[n:]...)
	if c.deletion.index <= index {
		c.deletion = creditEntry{}
	}
}

// Charge counts the writes of one turn of the store against the credit, until a checkpoint commits them.
func (m *Machine) Charge(o *Output) {
	if o.Executed {
		o.Bytes += BackendWriteOverhead
		m.credit.take(creditEntry{m.applied, int64(o.Bytes), int64(o.payload), o.DeletionBytes})
	}
}

// Outstanding returns the bytes of the changes that are executed, but not yet committed to the database.
func (m *Machine) Outstanding() int64 { return m.credit.outstanding }

// HasCredit reports whether the store may execute the batch b now, if at most limit bytes may be executed but not yet
// committed to the database.
//
// A single deletion can exceed any limit, and its commit can take seconds. If that deletion counted against the limit,
// no other client could write during that time. So the largest uncommitted deletion does not count, provided that it is
// large and that b needs little memory. This exception does not raise the peak memory, because the deletion could
// equally have been executed after those small writes, which the limit would have allowed. A batch that contains
// another large request has to wait for the deletion's commit.
func (m *Machine) HasCredit(b *proto.Batch, limit int64) bool {
	c, large := &m.credit, limit/largeCostDivisor
	if c.outstanding < limit {
		return true
	}
	if c.deletion.deletionBytes <= large || c.outstanding-c.deletion.bytes >= limit {
		return false
	}
	for i := range b.Commands {
		if r := b.Commands[i].Request; r != nil && m.costsMore(r, large) {
			return false
		}
	}
	return true
}

// costsMore reports whether applying a request may need more than the given bytes of memory, beyond the request's own
// size.
func (m *Machine) costsMore(r *pb.InternalRaftRequest, bytes int64) bool {
	if r.LeaseRevoke != nil {
		return m.leases.ends.bytes[proto.LeaseID(r.LeaseRevoke.ID)] > bytes
	}
	cost, _ := ApplyCostOf(r)
	// The store asks again in each turn while a batch waits. Counting keys needs no walk, so it decides the clear cases.
	keys := int64(0)
	for _, deleted := range cost.deleted {
		keys += m.living(deleted)
	}
	if len(cost.keptValues) >= keptValuesMin || keys*deletionKeyBytes > bytes {
		return true
	}
	return keys > 0 && cost.deletionBytes(&m.reader, bytes) > bytes
}
