package raftactor

import (
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/raftcore"
)

// Transport is where messages to other members go. Package transport implements it over etcd's peer protocol, and the
// simulator in memory. No method may wait. It must call Client.ReportSnapshot once for each MsgSnap it is given.
type Transport interface {
	// Send takes over the messages. It may drop them, and then reports the member unreachable. The entries in them are
	// shared and immutable.
	Send(messages []*raftpb.Message)
	// Forward is Send for each MsgProp. Before the first byte is written, it splits the parcel, and passes the abandoned
	// part to Client.ReportUndelivered.
	Forward(ForwardedProposal)
	// Reached is for how long a member has been reached without a break; now is false when it is not reached.
	Reached(id proto.MemberID) (since time.Duration, now bool)
	// IsEtcd reports whether a member is known to run etcd.
	IsEtcd(id proto.MemberID) bool
	// SetMembers is called in raft's turn, at start and after each change.
	SetMembers(*proto.Membership)
}

// Receive hands raft a message of another member. It never waits and may drop the message.
//
// Forwarded proposals share the normal lane with this member's clients. Everything else is replication and takes the
// control lane, where clients cannot displace it, within a share that leaves room for the completions of wal and store.
func (c *Client) Receive(m *raftpb.Message) {
	if err := logentry.ValidateMessage(m, c.Status().Member); err != nil {
		if c.invalidRate.Sample(zerolog.WarnLevel) {
			c.invalidLog.Warn().Err(err).Stringer("remote-peer-id", proto.MemberID(m.GetFrom())).
				Stringer("message-type", m.GetType()).Msg("dropped an invalid raft message")
		}
		return
	}
	r := &raftcore.Receive{Message: m}
	if m.GetType() == raftpb.MsgProp {
		_ = c.ref.Tell(actors.Normal, r) // the proposer's timeout answers what is dropped
		return
	}
	if c.ref.Depth(actors.Control) > limits.InboxPeerControlMax {
		return
	}
	size := r.AppendBytes()
	waiting := c.appendBytes.Add(size) - size
	if size > 0 && waiting >= limits.InboxPeerBytesMax || c.ref.Tell(actors.Control, r) != nil {
		c.appendBytes.Add(-size) // the leader sends again
	}
}

// ReportUnreachable says that a message to a member was dropped, so that raft probes it before sending more.
func (c *Client) ReportUnreachable(id proto.MemberID) {
	if c.ref.Depth(actors.Control) <= limits.InboxPeerControlMax {
		_ = c.ref.Tell(actors.Control, &raftcore.Unreachable{ID: id}) // the next dropped message reports it again
	}
}

// ReportUndelivered returns a MsgProp of which no byte reached the leader. Its proposals are made again.
func (c *Client) ReportUndelivered(m *raftpb.Message) {
	// The timeout answers what is dropped.
	_ = c.ref.Tell(actors.Normal, &raftcore.Undelivered{Message: m})
}

// ReportSnapshot says how the sending of a snapshot ended. Raft sends that member no entries until then.
func (c *Client) ReportSnapshot(id proto.MemberID, delivered bool) {
	c.complete(&raftcore.SnapshotSent{To: id, Delivered: delivered})
}

// followMembers passes a new membership on to the transport, and notices this member's own removal.
func (a *raftActor) followMembers() {
	m := a.core.Members()
	if m == a.members {
		return
	}
	a.members = m
	a.client.members.Store(m)
	if a.cfg.Peers != nil {
		a.cfg.Peers.SetMembers(m)
	}
	if membership.IsRemoved(m, a.cfg.Meta.Member) {
		a.cfg.Expelled(ErrRemovedFromCluster)
	}
}

// checkHeartbeat logs etcd's warning about a late heartbeat, which its FAQ explains and operators search for. It goes
// by the clock: ticks, which the core counts, leave out the time for which the whole process did not run.
func (a *raftActor) checkHeartbeat(now time.Time, ticks int) {
	gap := now.Sub(a.lastTick)
	a.lastTick = now
	if !a.core.HeartbeatLate(int(gap / a.cfg.TickInterval)) {
		return
	}
	if !a.core.HeartbeatLate(ticks) {
		a.client.metrics.heartbeatFailures.Inc()
	}
	interval := a.duration(a.cfg.HeartbeatTicks)
	a.log.Warn().Stringer("heartbeat-interval", interval).Stringer("expected-duration", 2*interval).
		Stringer("exceeded-duration", gap-2*interval).
		Str("hint", "heartbeats do not wait for the disk here: look for CPU starvation or a paused process").
		Msg("leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk")
}

// ReportDown says that all connections of a member have ended and that it refuses new ones. If it leads, an election
// begins at once. A transport calls it after the last Receive from that member, and only for a troupe member: an etcd
// leader that is in fact alive would go on renewing leases that its successor lets expire.
func (c *Client) ReportDown(id proto.MemberID) {
	if c.ref.Depth(actors.Control) <= limits.InboxPeerControlMax {
		_ = c.ref.Tell(actors.Control, &raftcore.PeerDown{ID: id}) // if it is dropped, the election timeout decides
	}
}
