package membership

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/fixture"
)

func TestPendingReplacement_LastsUntilTheNextChange(t *testing.T) {
	open, writes := applied(t, three(), fixture.ConfChangeOf(raftpb.ConfChangeRemoveNode, 2, PendingReplacementContext))
	record := writes[len(writes)-1]
	if !HasPendingReplacement(open) || record.Bucket != proto.BucketCluster || string(record.Key) != "troupeVacancy" ||
		string(record.Value) != open.Vacancy {
		t.Fatalf("the removal left %+v and wrote %+v", open, writes)
	}
	for _, cc := range []*raftpb.ConfChange{
		fixture.ConfChangeOf(raftpb.ConfChangeAddNode, 3, string(EncodePromotion(3))),
		fixture.ConfChangeOf(raftpb.ConfChangeAddNode, 4, `{"id":4,"peerURLs":["http://x:1"]}`),
		fixture.ConfChangeOf(raftpb.ConfChangeRemoveNode, 3, ""),
		fixture.ConfChangeOf(raftpb.ConfChangeUpdateNode, 1, `{"id":1,"peerURLs":["http://x:1"]}`),
	} {
		next, writes := applied(t, open, cc)
		if last := writes[len(writes)-1]; next.Vacancy != "" || !last.Delete || string(last.Key) != "troupeVacancy" {
			t.Errorf("%v left %+v and wrote %+v", cc, next, writes)
		}
	}
}

// An etcd member that has received the record in a snapshot keeps it through later changes.
func TestPendingReplacement_AnOutdatedRecordDoesNotCount(t *testing.T) {
	open, _ := applied(t, three(), fixture.ConfChangeOf(raftpb.ConfChangeRemoveNode, 2, PendingReplacementContext))
	for name, changes := range map[string][]*raftpb.ConfChange{
		"promotion": {fixture.ConfChangeOf(raftpb.ConfChangeAddNode, 3, string(EncodePromotion(3)))},
		"update":    {fixture.ConfChangeOf(raftpb.ConfChangeUpdateNode, 1, `{"id":1,"peerURLs":["http://x:1"]}`)},
		"addition and removal": {fixture.ConfChangeOf(raftpb.ConfChangeAddNode, 4, `{"id":4,"peerURLs":["http://x:1"]}`),
			fixture.ConfChangeOf(raftpb.ConfChangeRemoveNode, 4, "")},
	} {
		m := open
		for _, cc := range changes {
			m, _ = applied(t, m, cc)
		}
		if m.Vacancy = open.Vacancy; HasPendingReplacement(m) {
			t.Errorf("the vacancy is open after the %s", name)
		}
		if next, _ := applied(t, m, fixture.ConfChangeOf(raftpb.ConfChangeRemoveNode, 3, "")); next.Vacancy != "" {
			t.Errorf("the change after the %s kept the record %q", name, next.Vacancy)
		}
	}
}

func TestPendingReplacement_AStoredRecordCounts(t *testing.T) {
	m := &proto.Membership{Removed: []proto.MemberID{2}, Members: []proto.Member{
		{ID: 1, PeerURLs: []string{"http://a"}, Name: "a"}, {ID: 17, PeerURLs: []string{"http://b"}, IsLearner: true}},
		Vacancy: "7fd334c7b8572ae17ea7e5e4137eaf7fe6744b26c63e27e0d1847281bb374006"}
	if !HasPendingReplacement(m) {
		t.Error("the record's format has changed")
	}
}

func TestPendingReplacement_IsRecoveredFromAppliedEntries(t *testing.T) {
	removal := func(index, id uint64, context string) *raftpb.Entry {
		return fixture.ConfEntry(t, index, fixture.ConfChangeOf(raftpb.ConfChangeRemoveNode, id, context))
	}
	const removed, present = 9, 2
	entries := []*raftpb.Entry{removal(5, removed, PendingReplacementContext), removal(7, 8, ""),
		removal(8, present, PendingReplacementContext)}
	for index, want := range map[proto.Index]bool{4: false, 5: true, 6: true, 7: false, 8: false} {
		m := three()
		if got := HasPendingReplacement(RecoverPendingReplacement(m, entries, index)); got != want || m.Vacancy != "" {
			t.Errorf("applied %d: vacancy %v, want %v; the argument has %q", index, got, want, m.Vacancy)
		}
	}
}
