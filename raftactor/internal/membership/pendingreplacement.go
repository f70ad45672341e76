package membership

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// A replacement is pending from the time when the leader removes a dead voter until a standby learner is promoted in
// its place. That state is recorded in the database, as Membership.Vacancy. Without the record, a leader that has
// restarted from a snapshot, or has received one, could remove a second voter instead of promoting the standby.
//
// The record is a digest of the membership just after the removal, and is valid only while the membership still matches
// the digest. A plain flag would not do, because etcd and troupe 0.2.0 pass the record on in their snapshots, but never
// delete it.

// PendingReplacementContext is the Context of a ConfChange that removes a dead voter so that a standby can replace it.
// etcd ignores the Context of a removal.
const PendingReplacementContext = `{"replaceWithStandby":true}`

var pendingReplacementKey = []byte("troupeVacancy")

// HasPendingReplacement reports whether the last membership change removed a voter that a standby is to replace.
func HasPendingReplacement(m *proto.Membership) bool {
	return m.Vacancy != "" && m.Vacancy == pendingReplacementIn(m)
}

// pendingReplacementIn returns a digest of the parts of m that a ConfChange can alter. The digest is stored in the
// database, so the format of the hashed text must not change.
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

// updatePendingReplacement updates next.Vacancy, the record that a dead voter was removed and a standby learner has yet
// to replace it. next is the membership after cc, and the result is the database writes. A removal with
// PendingReplacementContext sets the record. Every other change clears it, because that change either is the
// replacement or shows that an operator has taken over.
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

// RecoverPendingReplacement returns m, the membership at the applied index, with Vacancy set if the last applied
// membership change in entries removed a dead voter for a standby learner to replace. entries come from the WAL. The
// database lacks the Vacancy if etcd or troupe 0.2.0 applied the removal.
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
