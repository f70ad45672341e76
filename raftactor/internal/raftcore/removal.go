package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// A leader that applies its own removal steps down at once. If it kept leading, it could renew a lease that the next
// leader lets expire. But at that point raft has announced the commit of the removal only once, and the other members
// may depend on that announcement.
//
// Suppose m1 leads m2 and removes itself, and the announcement is lost. m2 still counts two voters, and asks m1 for its
// vote for ever. So m1 keeps the heartbeats that raft would have sent just before it stepped down, and repeats them for
// up to lastHeartbeatElections election timeouts. To the receiver they are late copies of one message, which raft's
// safety proof covers. They have no read context, and m1 has stepped down, so the responses confirm nothing.
//
// A member that lacks the removal's entry gets no such heartbeat, because the heartbeat could only delay its vote. A
// member that has applied the removal rejects all messages from m1.

// lastHeartbeatElections is for how many election timeouts a removed leader repeats its last heartbeats. A leader
// that is cut off from its followers never keeps leading for longer than that either.
const lastHeartbeatElections = 2

// lastHeartbeats holds the heartbeats that a leader repeats after it has removed itself from the cluster.
type lastHeartbeats struct {
	messages []*raftpb.Message
	// until is the last tick at which the messages are sent.
	until int
}

// keepLastHeartbeats prepares c.lastHeartbeats if m removes this leader. It must be called before raft applies the
// change, because raft forgets the followers' progress when it steps down.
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

// repeatLastHeartbeats sends c.lastHeartbeats again, until they expire. It runs at each tick.
func (c *Core) repeatLastHeartbeats() {
	if c.now > c.lastHeartbeats.until {
		return
	}
	for _, heartbeat := range c.lastHeartbeats.messages {
		c.send([]*raftpb.Message{pb.CloneOf(heartbeat)})
	}
}
