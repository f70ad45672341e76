package membership

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// A vacancy is the seat of a dead voter that was removed for a standby to take. It is recorded in the database, so that
// a leader that has restarted from a snapshot, or received one, fills it and does not remove a second voter.
//
// The record is a digest of the membership that the removal left, and counts only while that is in force: etcd and
// 010aeb0 pass the record on in their snapshots, but do not delete it.

// PendingReplacementContext marks the removal that opens a vacancy. etcd does not read the context of a removal.
const PendingReplacementContext = `{"replaceWithStandby":true}`

var pendingReplacementKey = []byte("troupeVacancy")

// HasPendingReplacement reports whether the last membership change opened a vacancy.
func HasPendingReplacement(m *proto.Membership) bool {
	return m.Vacancy != "" && m.Vacancy == pendingReplacementIn(m)
}

// pendingReplacementIn digests what conf changes can alter. The result is stored, so the input's format must stay as it
// is.
func pendingReplacementIn(m *proto.Membership) string {
	text := fmt.Appendf(nil, "%d removed", len(m.Removed))
	for _, member := range m.Members {
		text = fmt.Appendf(text, ";%d %t %q", uint64(member.ID), member.IsLearner, member.PeerURLs)
	}
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

func opensPendingReplacement(cc *raftpb.ConfChange) bool {
	return cc.GetType() == raftpb.ConfChangeRemoveNode && string(cc.GetContext()) == PendingReplacementContext
}

// updatePendingReplacement updates next, the membership after cc, and returns the writes. Any other change ends a
// vacancy: it either fills it, or shows that an operator has taken over.
func updatePendingReplacement(next *proto.Membership, cc *raftpb.ConfChange) []proto.BucketWrite {
	switch {
	case opensPendingReplacement(cc):
		next.Vacancy = pendingReplacementIn(next)
		return []proto.BucketWrite{{Bucket: proto.BucketCluster, Key: pendingReplacementKey, Value: []byte(next.Vacancy)}}
	case next.Vacancy != "":
		next.Vacancy = ""
		return []proto.BucketWrite{{Bucket: proto.BucketCluster, Key: pendingReplacementKey, Delete: true}}
	}
	return nil
}

// RecoverPendingReplacement returns m, the membership at the applied index, with a vacancy that only the WAL's entries
// show. That is so if etcd or 010aeb0 applied the removal.
func RecoverPendingReplacement(m *proto.Membership, entries []*raftpb.Entry, applied proto.Index) *proto.Membership {
	for _, e := range slices.Backward(entries) {
		if e.GetType() != raftpb.EntryConfChange || proto.Index(e.GetIndex()) > applied {
			continue
		}
		var cc raftpb.ConfChange
		if pb.Unmarshal(e.GetData(), &cc) == nil && opensPendingReplacement(&cc) &&
			IsRemoved(m, proto.MemberID(cc.GetNodeId())) {
			m = Clone(m)
			m.Vacancy = pendingReplacementIn(m)
		}
		break
	}
	return m
}
