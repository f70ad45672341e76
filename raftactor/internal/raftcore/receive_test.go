package raftcore

import (
	"fmt"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/logentry"
)

// FuzzReceive checks that no message that logentry.ValidateMessage lets through makes a leader or a follower panic.
func FuzzReceive(f *testing.F) {
	for kind := range raftpb.MessageType(len(raftpb.MessageType_name)) {
		for _, m := range []*raftpb.Message{
			{},
			{Term: new(uint64(2)), Index: new(uint64(99)), Commit: new(uint64(99))},
			{Term: new(uint64(2)), Context: []byte{1}},
			{Entries: []*raftpb.Entry{{Type: raftpb.EntryConfChange.Enum(), Data: []byte{0xff}}}},
			{Term: new(uint64(3)), Index: new(uint64(3)), LogTerm: new(uint64(1)),
				Entries: []*raftpb.Entry{fixture.PutEntry(9, 3, "gap")}},
		} {
			m.Type, m.From, m.To = kind.Enum(), new(uint64(2)), new(uint64(1))
			data, err := pb.Marshal(m)
			if err != nil {
				f.Fatal(err)
			}
			f.Add(data, true)
			f.Add(data, false)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte, leads bool) {
		m := new(raftpb.Message)
		if pb.Unmarshal(data, m) != nil || logentry.ValidateMessage(m, 1) != nil {
			return
		}
		s := &coreScript{}
		s.begin(t, []uint64{1, 2, 3}, 1, 3, 3, 3, 0, 70, false)
		if leads {
			s.turn(t, "recv MsgTimeoutNow from=2 term=1")
			s.turn(t, "persisted 1", "recv MsgVoteResp from=2 term=2")
		} else {
			s.turn(t, "recv MsgHeartbeat from=3 term=2")
		}
		if s.core.leads() != leads {
			t.Fatal("the core has the wrong role")
		}
		s.core.Handle(&Receive{m})
		s.turn(t, "propose a")
		s.turn(t, "tick 1", fmt.Sprint("persisted ", s.core.appends.last))
	})
}
