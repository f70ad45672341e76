package raftcore

import (
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/internal/fixture"
)

// The follower answers heartbeats at once, while its appends take long.
func TestProbes_ALargeOneIsNotRepeatedAtEachHeartbeat(t *testing.T) {
	r := newDiskRig(t, 3, 1)
	leader, followers := r.awaitLeader(100)
	slow := followers[0]
	slow.dead = true
	// copies lets ticks pass, and returns how many appends with entries the leader has sent the follower.
	copies := func(ticks int) (n int) {
		for range ticks {
			leader.inbox = append(leader.inbox, &Receive{Message: &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(),
				From: new(uint64(slow.cfg.Member)), To: new(uint64(leader.cfg.Member)), Term: new(uint64(leader.term))}})
			r.tick()
		}
		for _, m := range slow.inbox {
			if len(m.(*Receive).Message.GetEntries()) > 0 {
				n++
			}
		}
		slow.inbox = nil
		return n
	}
	leader.inbox = append(leader.inbox, &Unreachable{ID: slow.cfg.Member},
		&Propose{ID: 1e6, Entry: &raftpb.Entry{Data: fixture.EncodedPut(1e6, "k", 100_000)},
			Request: &etcdserverpb.InternalRaftRequest{Put: &etcdserverpb.PutRequest{}}, Answer: &r.puts})
	if n := copies(25); n != 1 {
		t.Errorf("%d copies in two and a half election timeouts, want 1", n)
	}
	leader.inbox = append(leader.inbox, &Receive{Message: &raftpb.Message{Type: raftpb.MsgAppResp.Enum(),
		From: new(uint64(slow.cfg.Member)), To: new(uint64(leader.cfg.Member)), Term: new(uint64(leader.term)),
		Index: new(uint64(1)), Reject: new(true)}})
	if n := copies(2); n != 0 {
		t.Errorf("%d copies after the rejection of an older append, want 0", n)
	}
	leader.inbox = append(leader.inbox, &Unreachable{ID: slow.cfg.Member})
	if n := copies(2); n != 1 {
		t.Errorf("%d copies after the transport has lost one, want 1", n)
	}
	// No copy has arrived, and nothing says so but the rejection of the next check.
	slow.dead = false
	for range 10 {
		r.tick()
	}
	if slow.published != leader.published {
		t.Errorf("the follower is at %d, and the leader at %d", slow.published, leader.published)
	}
}

func TestProbes_ACheckKeepsTheCommitIndex(t *testing.T) {
	c := &Core{catchUp: newCatchUp()}
	large := fixture.LogEntry(2, 11, fixture.EncodedPut(1, "k", 2*probeFreeBytes))
	probe := func(commit uint64, entries ...*raftpb.Entry) *raftpb.Message {
		return &raftpb.Message{Type: raftpb.MsgApp.Enum(), To: new(uint64(2)), Term: new(uint64(2)),
			Index: new(uint64(10)), Commit: &commit, Entries: entries}
	}
	c.repeatsProbe(probe(10, large))
	check := probe(12, large, fixture.LogEntry(2, 12, nil), fixture.LogEntry(2, 13, nil))
	if c.repeatsProbe(check) || check.GetIndex() != 11 || len(check.Entries) != 2 || check.GetCommit() != 12 {
		t.Errorf("got %v, want the two entries after 11, and commit index 12", check)
	}
}
