package raftcore

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"troupe/proto"
	"troupe/raftactor/internal/placement"
)

// The leader's side of placement: it gives the planner its view at each tick. handover.go carries out the plan, and
// linkcheck.go has what members tell each other for that.

// PlacementConfig configures the search for a better leader. Without a TickInterval there is none.
type PlacementConfig struct {
	TickInterval time.Duration
	// Priority is --leader-priority.
	Priority uint16
	// Serving, if set, reports whether this member serves its clients and is not stopping. It must not wait.
	Serving func() bool
	// Clients is raftactor.Config.Clients.
	Clients func() (calls uint64, open int64)
}

// transferContext marks the vote requests of a member that was handed leadership.
const transferContext = "CampaignTransfer"

// stayNoteGap is how long a leader must have had no reason to stay for its clients before it logs the next one.
const stayNoteGap = time.Minute

// placer is the state of placement. Times are in ticks.
type placer struct {
	planner *placement.Planner
	plan    placement.Plan
	pause   placement.Pause
	// plannedAt is the time of the last plan.
	plannedAt int
	// commits are the commit indexes of the last election timeout, and the one before it.
	commits []commitSample
	// reports are the notes of the followers' last heartbeat responses in this term.
	reports   map[proto.MemberID]placement.Note
	linkCheck linkCheck
	load      loadMeter
	// stayNotedUntil is the uptime until which a stay for the clients is the one that was logged.
	stayNotedUntil time.Duration
}

// loadMeter measures the use of this member at each tick.
type loadMeter struct {
	own placement.Load
	// forwarded counts the proposals of members that report no load, and recentlyForwarded is its increase.
	forwarded, recentlyForwarded uint64
	callWindow, forwardedWindow  placement.Window
}

type commitSample struct {
	at    int
	index uint64
}

type (
	// PublishPlacement shows the leader's new judgement, or the zero value on a member that no longer leads.
	PublishPlacement struct{ proto.Placement }
	// NotePlacement logs and counts the beginning of a transfer to a better voter. With BlockerClients it logs why
	// there is none.
	NotePlacement struct {
		proto.Placement
		Priority uint16
		// Missed are the voters that this leader does not hear.
		Missed []proto.MemberID
	}
)

func (PublishPlacement) effect() {}
func (NotePlacement) effect()    {}

func newPlacer(electionTicks int) placer {
	return placer{planner: placement.New(electionTicks), reports: map[proto.MemberID]placement.Note{},
		linkCheck: linkCheck{pongs: map[proto.MemberID]pong{}}}
}

func (c *Core) places() bool { return c.cfg.Placement.TickInterval > 0 && !c.soleVoter() }

func (c *Core) uptime() time.Duration { return time.Duration(c.now) * c.cfg.Placement.TickInterval }

// place runs once in each turn in which time has passed.
func (c *Core) place() {
	p := &c.placer
	var plan placement.Plan
	if c.places() {
		c.sampleCommit()
		c.sampleLoad()
		c.runLinkCheck()
	}
	if c.places() && c.leads() {
		if c.node.BasicStatus().LeadTransferee != raft.None || len(c.transfers.waiting) > 0 {
			p.pause.Begin(c.uptime())
		}
		plan = p.planner.Tick(c.now-p.plannedAt, c.placementView())
	} else {
		clear(p.reports)
	}
	if plan.Placement != p.plan.Placement {
		c.emit(PublishPlacement{plan.Placement})
	}
	p.plan, p.plannedAt = plan, c.now
	if plan.Blocker == proto.BlockerClients {
		if c.uptime() >= p.stayNotedUntil {
			c.notePlan()
		}
		p.stayNotedUntil = c.uptime() + stayNoteGap
	}
}

func (c *Core) notePlan() {
	p := &c.placer
	missed := slices.DeleteFunc(c.voterIDs(), func(id proto.MemberID) bool { return id == c.cfg.Member || c.heard(id) })
	c.emit(NotePlacement{p.plan.Placement, p.reports[p.plan.Preferred].Priority, missed})
}

func (c *Core) sampleLoad() {
	if c.cfg.Placement.Clients == nil {
		return
	}
	d := &c.placer.load
	total, open := c.cfg.Placement.Clients()
	calls := d.callWindow.Observe(c.now, c.cfg.ElectionTicks, total)
	d.own = placement.Load{Known: true, Open: open > 0, Calls: uint32(min(calls, placement.CallsMax))}
	d.recentlyForwarded = d.forwardedWindow.Observe(c.now, c.cfg.ElectionTicks, d.forwarded)
}

// countForwarded stands in for the report of a learner or an etcd member. It runs during a link check only, because
// before that nobody reports.
func (c *Core) countForwarded(m *raftpb.Message) {
	if p := &c.placer; p.plan.LinkCheck && !p.reports[proto.MemberID(m.GetFrom())].Load.Known {
		p.load.forwarded += uint64(len(m.GetEntries()))
	}
}

func (c *Core) sampleCommit() {
	p := &c.placer
	p.commits = append(p.commits, commitSample{c.now, c.hard.GetCommit()})
	for len(p.commits) > 1 && p.commits[1].at <= c.now-c.cfg.ElectionTicks {
		p.commits = slices.Delete(p.commits, 0, 1)
	}
}

// keepsUp reports whether an index is at least what was committed an election timeout ago.
func (c *Core) keepsUp(index uint64) bool {
	return len(c.placer.commits) > 0 && index >= c.placer.commits[0].index
}

// voterIDs returns the sorted IDs of the voters.
func (c *Core) voterIDs() []proto.MemberID {
	ids := make([]proto.MemberID, len(c.conf.GetVoters()))
	for i, id := range c.conf.GetVoters() {
		ids[i] = proto.MemberID(id)
	}
	slices.Sort(ids)
	return ids
}

func (c *Core) placementView() *placement.View {
	v := &placement.View{Term: c.term, Self: c.cfg.Member, Priority: c.cfg.Placement.Priority, Voters: c.voterIDs(),
		PauseSeconds: int(c.placer.pause.Seconds(c.uptime())), Busy: c.publishedTerm != c.term || !c.mayChange(),
		Calls: uint64(c.placer.load.own.Calls), Forwarded: c.placer.load.recentlyForwarded, Tried: c.office.tried}
	c.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		if id := proto.MemberID(raftID); !p.IsLearner && id != c.cfg.Member {
			f := placement.Follower{ID: id, Heard: c.heard(id), Connected: !c.gone(id), Match: p.Match,
				CaughtUp: p.Match >= c.hard.GetCommit() || c.keepsUp(p.Match), Report: c.placer.reports[id]}
			f.Sound = c.disk.sound[id] && f.HasMachine()
			v.Followers = append(v.Followers, f)
		}
	})
	return v
}

// noticeTransfer begins the pause on each member that takes part in a transfer, also in one that an etcd leader began.
func (c *Core) noticeTransfer(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgTimeoutNow || m.GetType() == raftpb.MsgVote && string(m.GetContext()) == transferContext {
		c.patience = electionBackoff{}
		c.placer.pause.Begin(c.uptime())
	}
}
