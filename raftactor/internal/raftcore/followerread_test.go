package raftcore

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// A leader answers a follower's read without a round, because the follower checks the answer's term.
func TestFollowerRead_TheResponseOfAReplacedLeaderIsIgnored(t *testing.T) {
	for name, replaced := range map[string]bool{"same term": false, "later term": true} {
		r := newDiskRig(t, 3, 1)
		leader, followers := r.awaitLeader(100)
		asker, successor := followers[0], followers[1]
		asker.inbox = append(asker.inbox, &Read{})
		r.turn(asker)
		round := asker.reads.out[0]
		r.turn(leader)
		if len(asker.inbox) != 1 || len(successor.inbox) != 0 {
			t.Fatalf("%s: the leader has sent %d and %d messages, want only the answer", name, len(asker.inbox),
				len(successor.inbox))
		}
		if replaced {
			asker.Handle(&Receive{Message: &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(),
				From: new(uint64(successor.cfg.Member)), To: new(uint64(asker.cfg.Member)), Term: new(uint64(leader.term + 1))}})
		}
		asker.Handle(asker.inbox[0])
		// The library itself must drop it, although the core also voids its rounds when it sees the new term.
		if states := asker.node.Ready().ReadStates; (len(states) == 0) != replaced {
			t.Errorf("%s: round %d has the answers %v", name, round.id, states)
		}
	}
}

func TestFollowerRead_NeedsARoundUnlessTwoAreAMajority(t *testing.T) {
	for voters, want := range map[int]raftpb.MessageType{
		2: raftpb.MsgReadIndexResp, 3: raftpb.MsgReadIndexResp, 4: raftpb.MsgHeartbeat, 5: raftpb.MsgHeartbeat,
	} {
		r := newDiskRig(t, voters, 1)
		leader, followers := r.awaitLeader(100)
		asker := followers[0]
		asker.inbox = append(asker.inbox, &Read{})
		r.turn(asker)
		r.turn(leader)
		if len(asker.inbox) != 1 || asker.inbox[0].(*Receive).Message.GetType() != want {
			t.Errorf("%d voters: the leader has sent %v, want one %v", voters, asker.inbox, want)
		}
	}
}
