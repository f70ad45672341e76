package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// A leader that applies its own removal steps down at once. If it led on, it could renew a lease that its successor
// lets expire. But raft has then announced the commit of the removal only once, and the others may depend on it.
//
// Suppose m1 leads m2 and removes itself, and that announcement is lost. m2 still counts two voters, and asks m1 for
// its vote for ever. So m1 keeps the heartbeats that raft would have sent just before it stepped down, and repeats them
// while it runs on. To the receiver they are late copies of one message, which raft's proof covers. They have no read
// context, and m1 no longer leads, so the responses confirm nothing.
//
// A member that lacks the entry gets none, since a heartbeat could only delay its vote. One that has applied the entry
// no longer accepts messages of m1.

// lastHeartbeatElections bounds the repeats, in election timeouts. A leader that is cut off never leads for longer.
const lastHeartbeatElections = 2

// lastHeartbeats are those of a leader that has removed itself.
type lastHeartbeats struct {
	messages []*raftpb.Message
	// until is the last tick at which they are sent.
	until int
}

// keepLastHeartbeats must see each change before raft does, which forgets its followers' positions when it steps down.
func (c *Core) keepLastHeartbeats(m *ConfChanged) {
	if m.Change.GetType() != raftpb.ConfChangeRemoveNode || proto.MemberID(m.Change.GetNodeId()) != c.cfg.Member {
		return
	}
	status := c.node.Status()
	if status.RaftState != raft.StateLeader {
		return
	}
	c.lastHeartbeats.until = c.now + lastHeartbeatElections*c.cfg.ElectionTicks
	for _, id := range slices.Concat(c.conf.GetVoters(), c.conf.GetLearners()) {
		commit := min(status.Progress[id].Match, status.GetCommit())
		if id == status.ID || commit < uint64(m.Index) {
			continue
		}
		heartbeat := &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(status.ID), To: new(id),
			Term: new(status.GetTerm()), Commit: new(commit)}
		announce(heartbeat)
		c.lastHeartbeats.messages = append(c.lastHeartbeats.messages, heartbeat)
	}
}

// repeatLastHeartbeats runs at each tick.
func (c *Core) repeatLastHeartbeats() {
	if c.now > c.lastHeartbeats.until {
		return
	}
	for _, heartbeat := range c.lastHeartbeats.messages {
		c.send([]*raftpb.Message{pb.CloneOf(heartbeat)})
	}
}
