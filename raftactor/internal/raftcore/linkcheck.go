package raftcore

import (
	"maps"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/placement"
)

// This file has the notes (placement.Note) that members exchange so that the leader can find a better leader. A note is
// attached to a heartbeat or a heartbeat response, so it takes the same path as raft's messages. No note is attached
// while no priority is set, all voters respond, and no leadership transfer is recent. The exception is a follower that
// has no usable database (logonly.go), which reports that in its note.
//
// In raft, followers send each other no messages, and an open connection proves little. So the leader can ask for a
// link check, during which the followers ping each other and report which voters respond.

const (
	// pingsPerElection is the number of pings per election timeout. With 3, a link survives the loss of two pings.
	pingsPerElection = 3
	// slowDiskPause is how long a member reports itself as not ready to lead after it has given up leadership because of
	// a slow disk. The pause is needed because a slow disk looks healthy while there are no writes.
	slowDiskPause = 10 * time.Minute
)

// linkCheck is the state with which a follower finds out which voters it can reach. Times are in ticks.
type linkCheck struct {
	// until is when the leader's last request for a link check expires. nextPing is when to send the next pings.
	until, nextPing int
	// pongs holds each voter's latest pong, if it arrived within the last election timeout.
	pongs map[proto.MemberID]pong
}

type pong struct {
	at int
	// unused means that the sender of the pong has no clients.
	unused bool
}

func (c *Core) checksLinks() bool {
	return c.now < c.placer.linkCheck.until && !c.leads() && !c.isLearner()
}

// runLinkCheck runs at each tick. It forgets old pongs and, during a link check, pings the other voting followers
// that are not known to run etcd.
func (c *Core) runLinkCheck() {
	s := &c.placer.linkCheck
	maps.DeleteFunc(s.pongs, func(_ proto.MemberID, p pong) bool { return p.at < c.now-c.cfg.ElectionTicks })
	if !c.checksLinks() || c.now < s.nextPing || c.leader == 0 {
		return
	}
	s.nextPing = c.now + c.cfg.ElectionTicks/pingsPerElection
	for _, id := range c.voterIDs() {
		if id != c.cfg.Member && id != c.leader && (c.cfg.IsEtcd == nil || !c.cfg.IsEtcd(id)) {
			c.sendNote(id, placement.Note{Kind: placement.Ping})
		}
	}
}

// sendNote sends a ping or a pong, with which two followers test the link between them. The message has the form of a
// heartbeat response. An older version of troupe passes a ping to raft. That is harmless: on a follower, raft reads
// only the message's term, and ignores the message if that is the current term.
func (c *Core) sendNote(to proto.MemberID, n placement.Note) {
	m := &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(c.cfg.Member)), To: new(uint64(to)),
		Term: new(max(1, uint64(c.term)))}
	n.Attach(m)
	c.send([]*raftpb.Message{m})
}

// attachNote adds this member's note to a heartbeat or a heartbeat response, unless the note would be empty.
func (c *Core) attachNote(m *raftpb.Message) {
	kind := m.GetType()
	if kind != raftpb.MsgHeartbeat && kind != raftpb.MsgHeartbeatResp || !c.places() {
		return
	}
	n := placement.Note{Kind: placement.Plain, PauseSeconds: c.placer.pause.Seconds(c.uptime())}
	if kind == raftpb.MsgHeartbeat {
		if c.placer.plan.LinkCheck {
			n.Kind = placement.LinkCheck
		}
	} else {
		n.Priority = c.cfg.Placement.Priority
		if c.machineless {
			n.Kind = placement.LogOnly
		} else if c.checksLinks() {
			n.Kind, n.Links, n.Load = placement.LinkCheck, c.links(), c.placer.load.own
		}
	}
	if n != (placement.Note{Kind: placement.Plain}) {
		n.Ready = kind == raftpb.MsgHeartbeatResp && c.readyToLead()
		n.Attach(m)
	}
}

func (c *Core) links() placement.Links {
	voters := c.voterIDs()
	links := placement.Links{Voters: placement.Fingerprint(voters)}
	for i, id := range voters {
		if response, answers := c.placer.linkCheck.pongs[id]; answers {
			links.Responsive = links.Responsive.With(i)
			if response.unused {
				links.Unused = links.Unused.With(i)
			}
		}
		if id != c.cfg.Member && !c.gone(id) {
			links.Connected = links.Connected.With(i)
		}
	}
	return links
}

// readyToLead reports whether this follower is fit to take over leadership. It does not consider the current state of
// the disk, which reportDisk sends separately.
func (c *Core) readyToLead() bool {
	cfg := &c.cfg.Placement
	paused := c.disk.slowAt != 0 && time.Duration(c.now-c.disk.slowAt)*cfg.TickInterval < slowDiskPause
	return !paused && !c.machineless && c.installing == nil && c.keepsUp(uint64(c.published)) &&
		(cfg.Serving == nil || cfg.Serving())
}

// takeNote processes the placement.Note that a heartbeat or a heartbeat response may carry for the choice of a better
// leader. Other messages go to noticeTransfer. takeNote reports whether m is a ping or a pong, with which followers
// test the links between them. Pings and pongs must not be passed to raft, because a leader would mistake them for
// responses to its heartbeats.
func (c *Core) takeNote(m *raftpb.Message) (consumed bool) {
	kind := m.GetType()
	if kind != raftpb.MsgHeartbeat && kind != raftpb.MsgHeartbeatResp {
		c.noticeTransfer(m)
		return false
	}
	p, n, from := &c.placer, placement.NoteOf(m), proto.MemberID(m.GetFrom())
	p.pause.Adopt(c.uptime(), n.PauseSeconds)
	switch {
	case kind == raftpb.MsgHeartbeat:
		if n.Kind == placement.LinkCheck {
			p.linkCheck.until = c.now + c.cfg.ElectionTicks
		}
	case n.Kind == placement.Ping:
		c.sendNote(from, placement.Note{Kind: placement.Pong, Load: p.load.own})
		return true
	case n.Kind == placement.Pong:
		if c.checksLinks() {
			p.linkCheck.pongs[from] = pong{c.now, n.Load.Unused()}
		}
		return true
	case c.leads() && proto.Term(m.GetTerm()) == c.term && c.members.Member(from) != nil:
		p.reports[from] = n
	}
	return false
}
