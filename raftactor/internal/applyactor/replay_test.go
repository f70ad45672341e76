package applyactor

import (
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/internal/membership"
)

func TestReplayForRestore_FollowsTheMembers(t *testing.T) {
	var entries []*raftpb.Entry
	add := func(kind raftpb.EntryType, m pb.Message) {
		data, err := pb.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		entries = append(entries, &raftpb.Entry{Index: new(uint64(len(entries) + 1)), Type: &kind, Data: data})
	}
	change := func(kind raftpb.ConfChangeType, id uint64, context []byte) {
		add(raftpb.EntryConfChange, &raftpb.ConfChange{Type: &kind, NodeId: &id, Context: context})
	}
	change(raftpb.ConfChangeAddLearnerNode, 2, membership.EncodeMember(&proto.Member{ID: 2, IsLearner: true}))
	for _, id := range []uint64{2, 9} { // 9 is unknown
		add(raftpb.EntryNormal, &etcdserverpb.InternalRaftRequest{ID: id,
			ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
				Member_ID: id, MemberAttributes: &membershippb.Attributes{Name: "m2"}}})
	}
	change(raftpb.ConfChangeAddNode, 2, membership.EncodePromotion(2))
	change(raftpb.ConfChangeRemoveNode, 1, nil)

	var got []proto.Member
	writing := 0
	err := ReplayForRestore(entries, &proto.Membership{Members: []proto.Member{{ID: 1}}}, "3.7.0",
		func(b *proto.Batch) error {
			got = b.Membership.Members
			for _, c := range b.Commands {
				writing += min(1, len(c.Writes))
			}
			return nil
		})
	if err != nil || len(got) != 1 || got[0].Name != "m2" || got[0].IsLearner || writing != 4 {
		t.Errorf("the members are %+v, and %d entries write them: %v", got, writing, err)
	}
}
