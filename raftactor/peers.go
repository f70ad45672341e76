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

// Transport sends raft messages to other members. Package transport implements it with etcd's peer protocol, and the
// simulator implements it in memory. No method may block. A Transport must call Client.ReportSnapshot once for each
// MsgSnap that it is given.
type Transport interface {
	// Send takes ownership of the messages. It may drop a message, and must then report the receiver as unreachable. The
	// entries in the messages are shared and immutable.
	Send(messages []*raftpb.Message)
	// Forward is used instead of Send for each MsgProp. Just before it writes the first byte, it must call the proposal's
	// Split method, and pass the entries whose callers have left to Client.ReportUndelivered.
	Forward(ForwardedProposal)
	// Reached returns how long a member has been reachable without interruption. now is false if the member is currently
	// unreachable.
	Reached(id proto.MemberID) (since time.Duration, now bool)
	// IsEtcd reports whether a member is known to run etcd.
	IsEtcd(id proto.MemberID) bool
	// SetMembers is called in raft's turn, at start and after each change.
	SetMembers(*proto.Membership)
}

// Receive passes a message from another member to raft. It never blocks, and may drop the message.
//
// Raft's mailbox has two lanes, which are queues with separate limits. Forwarded proposals share the normal lane with
// the requests of this member's clients. All other messages go into the control lane, where client requests cannot
// displace them. They may fill only a part of that lane, so that the completion messages of the wal and store actors
// always fit.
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
		_ = c.ref.Tell(actors.Normal, r) // if the message is dropped, the proposer times out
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

// ReportUnreachable tells raft that a message to a member was dropped, so that raft probes that member before it sends
// more.
func (c *Client) ReportUnreachable(id proto.MemberID) {
	if c.ref.Depth(actors.Control) <= limits.InboxPeerControlMax {
		_ = c.ref.Tell(actors.Control, &raftcore.Unreachable{ID: id}) // if dropped, the next lost message reports again
	}
}

// ReportUndelivered gives raft back a MsgProp of which no byte has reached the leader. Raft proposes its entries again,
// unless their callers have left.
func (c *Client) ReportUndelivered(m *raftpb.Message) {
	// If the mailbox drops this message, the proposals time out.
	_ = c.ref.Tell(actors.Normal, &raftcore.Undelivered{Message: m})
}

// ReportSnapshot tells raft whether a snapshot was delivered to a member. Raft sends that member no entries until it
// gets this report.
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

// checkHeartbeat logs etcd's warning about a late heartbeat, which etcd's FAQ explains and operators search for. It
// measures the delay with the clock. The tick count would miss some delays, because it leaves out the time for which
// the whole process did not run.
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

// ReportDown tells raft that all connections to a member have ended, and that the member refuses new connections. If
// that member is the leader, an election normally begins at once. In these cases, the election timeout applies instead:
//
//   - Config.NoFastFailover or Config.NoPreVote is set.
//   - An earlier report has begun an election within the last raftcore.FailoverPauseElections election timeouts.
//   - The report is dropped because raft's mailbox is too full.
//
// A transport must call ReportDown only after the last Receive from that member, and only for a member that runs
// troupe. If the report is wrong, an etcd leader would go on renewing leases that the new leader lets expire.
func (c *Client) ReportDown(id proto.MemberID) {
	if c.ref.Depth(actors.Control) <= limits.InboxPeerControlMax {
		_ = c.ref.Tell(actors.Control, &raftcore.PeerDown{ID: id}) // if this is dropped, the election timeout applies
	}
}
