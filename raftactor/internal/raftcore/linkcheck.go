package raftcore

import (
	"maps"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/placement"
)

// What members tell each other for placement. It rides on heartbeats and their responses, so it takes the way that
// raft's messages take, and is absent while no priority is set, all voters answer and no transfer is recent.
//
// Followers do not talk to each other, and an open connection proves little. So while the leader asks for a link check,
// they ping each other.

const (
	// pingsPerElection lets a link survive the loss of two pings.
	pingsPerElection = 3
	// slowDiskPause is for how long a leader that handed over for its slow disk does not want leadership back. Without
	// writes a slow disk looks sound.
	slowDiskPause = 10 * time.Minute
)

// linkCheck is a follower's search for the voters that it reaches. Times are in ticks.
type linkCheck struct {
	// until is when the leader's last request ends.
	until, nextPing int
	// pongs are those of the last election timeout.
	pongs map[proto.MemberID]pong
}

type pong struct {
	at int
	// unused says that the sender has no clients.
	unused bool
}

func (c *Core) checksLinks() bool {
	return c.now < c.placer.linkCheck.until && !c.leads() && !c.isLearner()
}

// runLinkCheck runs at each tick.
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

// sendNote sends a ping or a pong. An older troupe member gives a ping to raft, which on a follower reads nothing but
// the term, and ignores the message if that is its own.
func (c *Core) sendNote(to proto.MemberID, n placement.Note) {
	m := &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(c.cfg.Member)), To: new(uint64(to)),
		Term: new(max(1, uint64(c.term)))}
	n.Attach(m)
	c.send([]*raftpb.Message{m})
}

// attachNote adds this member's note to a heartbeat or a heartbeat response, if there is anything to say.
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

// readyToLead leaves out the disk's present state, which reportDisk tells.
func (c *Core) readyToLead() bool {
	cfg := &c.cfg.Placement
	paused := c.disk.slowAt != 0 && time.Duration(c.now-c.disk.slowAt)*cfg.TickInterval < slowDiskPause
	return !paused && !c.machineless && c.installing == nil && c.keepsUp(uint64(c.published)) &&
		(cfg.Serving == nil || cfg.Serving())
}

// takeNote reads what a message says about placement, and reports whether it is a ping or a pong. Raft must not see
// those: a leader would take them for the answer to a heartbeat.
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
