package logentry

import (
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/internal/wal"
)

// Bytes returns the size that an entry counts for in limits: its data, plus an estimate for its term, index and type.
func Bytes(e *raftpb.Entry) uint64 { return wal.EntryBytes(e) }

// TotalBytes is the sum of Bytes.
func TotalBytes(entries []*raftpb.Entry) (bytes int64) {
	for _, e := range entries {
		bytes += int64(Bytes(e))
	}
	return bytes
}

// IsConfChange reports whether an entry changes the membership.
func IsConfChange(e *raftpb.Entry) bool { return e.GetType() == raftpb.EntryConfChange }

// HasApplicable reports whether a request has any operation that the store can apply.
func HasApplicable(r *etcdserverpb.InternalRaftRequest) bool {
	return r.Range != nil || r.Txn != nil || r.Alarm != nil || hasContent(r)
}

// CountRequests returns how many of the entries can change keys, leases, users or alarms. An entry that cannot be
// decoded is counted too.
func CountRequests(entries []*raftpb.Entry) (n int) {
	for _, e := range entries {
		if e.GetType() != raftpb.EntryNormal {
			continue
		}
		r, err := DecodeCommitted(e.GetData())
		if err != nil || r != nil && HasApplicable(r) && r.ClusterMemberAttrSet == nil && r.ClusterVersionSet == nil {
			n++
		}
	}
	return n
}
