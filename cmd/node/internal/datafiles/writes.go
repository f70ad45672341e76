package datafiles

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/cmd/internal/walmatch"
)

// HasTakenWrites reports whether a key, a lease or a user may have changed since the bootstrap or the restore that
// created the files. It also searches the WAL, because after a crash the first writes may be only there.
func (f *Files) HasTakenWrites() bool {
	if f.Restored.Revision() > 1 && string(f.restoredRevision) != f.revisionText() {
		return true
	}
	return f.logHas(func(r *pb.InternalRaftRequest) bool {
		byMember := r.ClusterMemberAttrSet != nil || r.ClusterVersionSet != nil || r.DowngradeInfoSet != nil ||
			r.LeaseCheckpoint != nil || r.Compaction != nil || r.Alarm != nil
		return !byMember && r.Authenticate == nil
	})
}

// HasServedKeys reports whether the member has run with keys, restored or written.
func (f *Files) HasServedKeys() bool {
	if f.Recovered == nil || walmatch.Unused(f.Recovered) {
		return false
	}
	return f.Restored.Revision() > 1 ||
		f.logHas(func(r *pb.InternalRaftRequest) bool { return r.Put != nil || r.Txn != nil })
}

// logHas reports whether match returns true for any request in the WAL.
func (f *Files) logHas(match func(*pb.InternalRaftRequest) bool) bool {
	return f.Recovered != nil && slices.ContainsFunc(f.Recovered.Entries, func(e *raftpb.Entry) bool {
		var r pb.InternalRaftRequest
		isRequest := e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0
		return isRequest && gproto.Unmarshal(e.GetData(), &r) == nil && match(&r)
	})
}
