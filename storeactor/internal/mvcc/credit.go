package mvcc

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// largeCostDivisor gives the share of the credit from which a deletion or a request counts as large.
const largeCostDivisor = 4

// credit bounds in bytes what is on its way to the file.
type credit struct {
	outstanding int64
	// payload is the keys and values in it: what the file will grow by, roughly, without what memory takes for them.
	payload int64
	sent    []creditEntry
	// deletion is the entry of sent that has the most deletionBytes, until a checkpoint holds it.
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

// settle gives back what a checkpoint holds.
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

// Charge counts the output of a turn as on its way to the file.
func (m *Machine) Charge(o *Output) {
	if o.Executed {
		o.Bytes += BackendWriteOverhead
		m.credit.take(creditEntry{m.applied, int64(o.Bytes), int64(o.payload), o.DeletionBytes})
	}
}

// Outstanding is how many bytes are on their way to the file.
func (m *Machine) Outstanding() int64 { return m.credit.outstanding }

// HasCredit reports whether a batch may be executed while at most limit bytes may be on their way to the file.
//
// One deletion can exceed any limit, and its commit can take seconds. If it counted, no other client could write
// meanwhile. So the largest uncommitted deletion does not count against batches that need little memory. The peak stays
// the same, because the deletion could also have come last. Another large request waits for the commit.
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

// costsMore reports whether a request may need more than so many bytes of memory beyond its own size.
func (m *Machine) costsMore(r *pb.InternalRaftRequest, bytes int64) bool {
	if r.LeaseRevoke != nil {
		return m.leases.ends.bytes[proto.LeaseID(r.LeaseRevoke.ID)] > bytes
	}
	cost, _ := ApplyCostOf(r)
	return len(cost.keptValues) >= keptValuesMin || cost.deletionBytes(&m.reader, bytes) > bytes
}
