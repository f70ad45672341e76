package recovery

import (
	"encoding/json"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/wal"
)

// Origin is the evidence in a WAL of how its member's data came into being.
type Origin struct {
	wal.Traced
	// Joined is the index of the entry that added the member to its cluster, or 0 if the WAL lacks that entry.
	Joined proto.Index
	// firstRequest is the ID of the oldest request in the WAL, or 0.
	firstRequest uint64
}

// BeganAfter reports whether no segment of the WAL has been purged, and its oldest request was issued by a process
// that started after t.
func (o Origin) BeganAfter(t time.Time) bool {
	return o.Purged == 0 && logentry.IssuerStartedAfter(o.firstRequest, t)
}

// TraceOrigin reads the whole WAL of a member, as wal.Trace does.
func TraceOrigin(d disk.Disk, dir string, self proto.MemberID) (o Origin, err error) {
	o.Traced, err = wal.Trace(d, dir, func(e *raftpb.Entry) {
		if o.firstRequest == 0 {
			o.firstRequest = logentry.RequestID(e)
		}
		if o.Joined == 0 && adds(e, self) {
			o.Joined = proto.Index(e.GetIndex())
		}
	})
	return o, err
}

// adds reports whether e adds the member id to the cluster. The promotion of a learner does not count.
func adds(e *raftpb.Entry, id proto.MemberID) bool {
	var change raftpb.ConfChange
	if !logentry.IsConfChange(e) || pb.Unmarshal(e.GetData(), &change) != nil || change.GetNodeId() != uint64(id) {
		return false
	}
	if kind := change.GetType(); kind != raftpb.ConfChangeAddNode && kind != raftpb.ConfChangeAddLearnerNode {
		return false
	}
	var added membership.MemberContext
	return json.Unmarshal(change.GetContext(), &added) == nil && !added.IsPromote
}
