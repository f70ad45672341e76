package applyactor

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/raftcore"
	"troupe/raftactor/internal/rafterr"
)

// nobody is an answer that must not be given.
type nobody struct{ t *testing.T }

func (n nobody) Send(*proto.Result) { n.t.Error("answered by apply") }
func (n nobody) Fail(error)         { n.t.Error("failed by apply") }

func normalEntry(index uint64, data []byte) *raftpb.Entry {
	return &raftpb.Entry{Index: &index, Term: new(uint64(3)), Data: data}
}

func newApplyCore() *Core {
	return &Core{Membership: fixture.Membership(1), LearnersMax: 1, Version: "3.7.3"}
}

func TestApply_EveryEntryBecomesACommand(t *testing.T) {
	a := newApplyCore()
	mine := fixture.PutRequest("mine")
	w := &raftcore.ApplyWork{
		Entries: []*raftpb.Entry{
			normalEntry(5, nil),
			normalEntry(6, fixture.EncodedPut(77, "theirs", 3)),
			normalEntry(7, []byte("not decoded, as its decoded form travels along")),
			fixture.ConfEntry(t, 8, fixture.ConfChangeOf(raftpb.ConfChangeAddNode, 2, `{"id":2,"peerURLs":["http://x:1"]}`)),
			fixture.ConfEntry(t, 9, fixture.ConfChangeOf(raftpb.ConfChangeAddNode, 2, `{"id":2,"peerURLs":["http://x:1"]}`)),
			normalEntry(10, fixture.Encoded(t, &etcdserverpb.InternalRaftRequest{
				Header: &etcdserverpb.RequestHeader{ID: 78},
				ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{Member_ID: 2,
					MemberAttributes: &membershippb.Attributes{Name: "two"}}})),
		},
		Waiters: make([]*raftcore.Propose, 6),
		Bytes:   123,
	}
	mine.Header = &etcdserverpb.RequestHeader{ID: 9}
	w.Waiters[2] = &raftcore.Propose{Request: mine, Answer: nobody{t}}
	batch, changes := a.apply(w)
	if last, term := batch.Last(); last != 10 || term != 3 || len(batch.Commands) != 6 || batch.Bytes != 123 {
		t.Fatalf("got %d commands to %d in term %d", len(batch.Commands), last, term)
	}
	c := batch.Commands
	switch {
	case c[0].Request != nil || c[0].Answered != nil:
		t.Error("a no-op has content")
	case string(c[1].Request.GetPut().GetKey()) != "theirs" || c[1].Answer != nil:
		t.Error("a foreign entry was not decoded")
	case c[2].Request != mine || c[2].Answer == nil:
		t.Error("the waiter's request was not used")
	case len(c[3].Writes) != 1 || c[3].Writes[0].Bucket != proto.BucketMembers:
		t.Error("the conf change wrote nothing")
	case len(c[4].Writes) != 0:
		t.Error("the refused conf change wrote something")
	case len(c[5].Writes) != 1 || c[5].Answered == nil || c[5].Request != nil:
		t.Error("the attributes were not applied here")
	}
	if len(changes) != 2 || changes[0].Change.GetNodeId() != 2 || changes[0].Err != nil {
		t.Fatalf("changes %+v", changes)
	}
	if changes[1].Change.GetNodeId() != 0 || !errors.Is(changes[1].Err, rafterr.ErrMemberExists) {
		t.Fatalf("the refused change goes to raft as %+v", changes[1])
	}
	if string(batch.ConfState) != `{"voters":[1,2],"auto_leave":false}` {
		t.Fatalf("conf state %s", batch.ConfState)
	}
	if m := batch.Membership.Member(2); m == nil || m.Name != "two" {
		t.Fatalf("membership %+v", batch.Membership)
	}
	if batch, _ := a.apply(&raftcore.ApplyWork{Entries: []*raftpb.Entry{normalEntry(11, nil)}}); batch.ConfState != nil {
		t.Fatal("a batch without conf changes carries a conf state")
	}
}

func TestApply_StopsAtWhatNoMemberWrites(t *testing.T) {
	for name, e := range map[string]*raftpb.Entry{
		"garbage":       normalEntry(5, []byte{0xff, 0xff}),
		"no content":    normalEntry(5, fixture.Encoded(t, &etcdserverpb.InternalRaftRequest{ID: 3})),
		"no request id": normalEntry(5, fixture.Encoded(t, fixture.PutRequest("k"))),
		"joint change": {Index: new(uint64(5)), Term: new(uint64(3)), Type: raftpb.EntryConfChangeV2.Enum(),
			Data: []byte{}},
	} {
		fixture.MustPanic(t, name, func() { newApplyCore().apply(&raftcore.ApplyWork{Entries: []*raftpb.Entry{e}}) })
	}
	a := newApplyCore()
	a.apply(&raftcore.ApplyWork{Entries: []*raftpb.Entry{normalEntry(5, nil)}})
	fixture.MustPanic(t, "a gap", func() { a.apply(&raftcore.ApplyWork{Entries: []*raftpb.Entry{normalEntry(7, nil)}}) })
}

func nestedTxn(levels int, innermost *etcdserverpb.TxnRequest) *etcdserverpb.InternalRaftRequest {
	txn := innermost
	for range levels - 1 {
		op := &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestTxn{RequestTxn: txn}}
		txn = &etcdserverpb.TxnRequest{Success: []*etcdserverpb.RequestOp{op}}
	}
	return &etcdserverpb.InternalRaftRequest{Header: &etcdserverpb.RequestHeader{ID: 1}, Txn: txn}
}

func TestValidateRequest_AdmitsTheNestingThatPeersDecode(t *testing.T) {
	put := &etcdserverpb.RequestOp_RequestPut{RequestPut: fixture.PutRequest("k").GetPut()}
	deepest := nestedTxn(logentry.TxnLevelsMax,
		&etcdserverpb.TxnRequest{Success: []*etcdserverpb.RequestOp{{Request: put}}})
	deeper := nestedTxn(logentry.TxnLevelsMax+1,
		&etcdserverpb.TxnRequest{Compare: []*etcdserverpb.Compare{{Key: []byte("k")}}})
	for _, r := range []*etcdserverpb.InternalRaftRequest{deepest, deeper} {
		data, err := pb.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		entry := &raftpb.Entry{Data: data}
		local, forwarded := logentry.ValidateRequest(r), logentry.ValidateMessage(fixture.ForwardedProposal(entry), 1)
		if want := r == deepest; (local == nil) != want || (forwarded == nil) != want {
			t.Errorf("want admitted: %v; local: %v; forwarded: %v", want, local, forwarded)
		}
		// An older leader may have committed either.
		var command proto.Command
		(&Core{Membership: fixture.Membership(1)}).normal(&command, entry, nil)
		if command.Request.GetTxn() == nil {
			t.Error("the committed entry was not decoded")
		}
	}
}

type discardingMachine struct{}

func (discardingMachine) Apply(*proto.Batch) error { return nil }

func attributesRequest(name string) *etcdserverpb.InternalRaftRequest {
	return &etcdserverpb.InternalRaftRequest{ID: 1, ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID: 1, MemberAttributes: &membershippb.Attributes{Name: name}}}
}

func TestApply_V2KeysHoldSnapshotsOnlyUntilTheMemberHasJoined(t *testing.T) {
	const put, deletion = "\x08\x07\x12\x03PUT\x1a\x04/1/a", "\x08\x08\x12\x06DELETE\x1a\x04/1/a"
	own := &raftcore.Propose{Request: attributesRequest("one")}
	held := false
	a := &applyActor{core: *newApplyCore(), machine: discardingMachine{}, tell: func(m raftcore.Message) {
		if hold, ok := m.(*raftcore.HoldSnapshots); ok {
			held = hold.Held
		}
	}}
	for i, step := range []struct {
		data   string
		waiter *raftcore.Propose
		held   bool
	}{{put, nil, true}, {"refused", own, true}, {deletion, nil, false}, {"joined", own, false}, {put, nil, false}} {
		err := a.execute(&raftcore.ApplyWork{Entries: []*raftpb.Entry{normalEntry(uint64(i+1), []byte(step.data))},
			Waiters: []*raftcore.Propose{step.waiter}})
		if err != nil || held != step.held {
			t.Errorf("step %d: held %t, %v", i, held, err)
		}
	}
}

func TestApply_AMembersNameBecomesValidText(t *testing.T) {
	next, _, _ := newApplyCore().internal(attributesRequest("jos\xe9"), 1)
	if name := next.Member(1).Name; name != "jos\uFFFD" {
		t.Errorf("the name is %q", name)
	}
}

func (discardingMachine) Install(*proto.Install) error { return errors.ErrUnsupported }
