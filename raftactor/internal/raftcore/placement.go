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

// This file is the leader's side of placement, the search for a voter that would be a better leader. At each tick,
// the leader passes its view of the cluster to the planner. handover.go carries out the resulting plan, and
// linkcheck.go has the notes that members exchange for that view.

// PlacementConfig configures the search for a better leader. The search is off if TickInterval is 0.
type PlacementConfig struct {
	TickInterval time.Duration
	// Priority is --leader-priority.
	Priority uint16
	// Serving, if set, reports whether this member serves its clients and is not stopping. It must not block.
	Serving func() bool
	// Clients is raftactor.Config.Clients.
	Clients func() (calls uint64, open int64)
}

// transferContext is the context that raft puts into the vote requests of a leadership transferee.
const transferContext = "CampaignTransfer"

// stayNoteGap limits the log messages of a leader that keeps leadership although another voter reaches more voters,
// because a transfer would slow down most calls. The leader logs this again only after the reason has been absent for
// stayNoteGap.
const stayNoteGap = time.Minute

// placer is the state of placement. Times are in ticks.
type placer struct {
	planner *placement.Planner
	plan    placement.Plan
	pause   placement.Pause
	// plannedAt is the time of the last plan.
	plannedAt int
	// commits has the samples of the commit index from the last election timeout, preceded by one older sample.
	commits []commitSample
	// reports holds the note from each follower's last heartbeat response in this term.
	reports   map[proto.MemberID]placement.Note
	linkCheck linkCheck
	load      loadMeter
	// stayNotedUntil is the uptime before which a plan with proto.BlockerClients is not logged again.
	stayNotedUntil time.Duration
}

// loadMeter measures, at each tick, how much clients use this member.
type loadMeter struct {
	own placement.Load
	// forwarded counts the proposals that came from members that report no load. recentlyForwarded is the increase of
	// that count within forwardedWindow.
	forwarded, recentlyForwarded uint64
	callWindow, forwardedWindow  placement.Window
}

type commitSample struct {
	at    int
	index uint64
}

type (
	// PublishPlacement publishes the leader's new placement decision, or the zero value once the member has stopped
	// leading.
	PublishPlacement struct{ proto.Placement }
	// NotePlacement logs and counts the beginning of a leadership transfer to a better voter. If the blocker is
	// proto.BlockerClients, it logs why there is no transfer instead.
	NotePlacement struct {
		proto.Placement
		Priority uint16
		// Missed lists the voters that have not responded to this leader recently.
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

// place updates the measurements for placement and, on a leader, the plan. It runs once in each turn that had a tick.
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

// countForwarded counts the proposals of a member that does not report its number of client calls (placement.Load),
// such as a learner or an etcd member. The count stands in for that number. It counts only while the leader asks the
// followers to check their links, because no member reports its calls at other times.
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

// keepsUp reports whether index has reached the commit index of one election timeout ago.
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

// noticeTransfer checks whether m belongs to a leadership transfer, which an etcd leader may have begun too. If so, it
// resets the count of leader pauses that delays campaigns (electionbackoff.go). It also begins the placement.Pause,
// during which leadership is not moved to a better voter.
func (c *Core) noticeTransfer(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgTimeoutNow || m.GetType() == raftpb.MsgVote && string(m.GetContext()) == transferContext {
		c.patience = electionBackoff{}
		c.placer.pause.Begin(c.uptime())
	}
}
