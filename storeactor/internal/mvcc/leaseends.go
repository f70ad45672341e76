package mvcc

import "troupe/proto"

// leaseEndBytesMin is the memory from which the end of a lease counts. Any member has that much to spare.
const leaseEndBytesMin = 1 << 20

// leaseEnds knows how much memory the deletion of each lease's keys will take. An expiry cannot be refused, so a member
// keeps free what the largest needs. The store commits one large deletion before it executes the next.
type leaseEnds struct {
	bytes map[proto.LeaseID]int64
	large map[proto.LeaseID]struct{}
	// most is the largest of the large. It may be too high while shrunk is set.
	most   int64
	shrunk bool
}

func newLeaseEnds() leaseEnds {
	return leaseEnds{bytes: map[proto.LeaseID]int64{}, large: map[proto.LeaseID]struct{}{}}
}

func (l *leaseEnds) attach(id proto.LeaseID, key []byte) {
	bytes := l.bytes[id] + deletionBytes(key)
	l.bytes[id] = bytes
	if bytes >= leaseEndBytesMin {
		l.large[id] = struct{}{}
		l.most = max(l.most, bytes)
	}
}

func (l *leaseEnds) detach(id proto.LeaseID, key []byte) {
	before := l.bytes[id]
	l.shrunk = l.shrunk || before == l.most
	bytes := before - deletionBytes(key)
	if bytes < leaseEndBytesMin {
		delete(l.large, id)
	}
	if bytes <= 0 {
		delete(l.bytes, id)
		return
	}
	l.bytes[id] = bytes
}

func (l *leaseEnds) largest() int64 {
	if l.shrunk {
		l.shrunk = false
		l.most = 0
		for id := range l.large {
			l.most = max(l.most, l.bytes[id])
		}
	}
	return l.most
}
