package raftactor

import (
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/raftactor/internal/wal"
)

// entryBytes is what an entry counts for: its data and about what term, index and type take.
func entryBytes(e *raftpb.Entry) uint64 { return wal.EntryBytes(e) }

// entriesBytes is the sum of entryBytes.
func entriesBytes(entries []*raftpb.Entry) (bytes int64) {
	for _, e := range entries {
		bytes += int64(entryBytes(e))
	}
	return bytes
}

func isConfChange(e *raftpb.Entry) bool { return e.GetType() == raftpb.EntryConfChange }

// hasApplicable reports whether the request has content for the store.
func hasApplicable(r *etcdserverpb.InternalRaftRequest) bool {
	return r.Range != nil || r.Txn != nil || r.Alarm != nil || hasContent(r)
}

// CountRequests returns how many of the entries can change keys, leases, users or alarms. One that cannot be decoded
// counts.
func CountRequests(entries []*raftpb.Entry) (n int) {
	for _, e := range entries {
		var r etcdserverpb.InternalRaftRequest
		if e.GetType() == raftpb.EntryNormal && (pb.Unmarshal(e.GetData(), &r) != nil || hasApplicable(&r) &&
			r.GetClusterMemberAttrSet() == nil && r.GetClusterVersionSet() == nil) {
			n++
		}
	}
	return n
}
