package mvcc

import "troupe/proto"

// leaseEndBytesMin is the least memory for deleting a lease's keys that leaseEnds treats as large. Every member can
// spare a smaller amount without a reserve.
const leaseEndBytesMin = 1 << 20

// leaseEnds tracks, for each lease, how much memory the deletion of the lease's keys will take. A member cannot reject
// the expiry of a lease, so it keeps enough memory free for the largest lease. That is enough for several expiries too,
// because the store commits one large deletion before it executes the next.
type leaseEnds struct {
	bytes map[proto.LeaseID]int64
	large map[proto.LeaseID]struct{}
	// most is the highest amount of any lease in the set large. It may be too high while shrunk is true.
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
