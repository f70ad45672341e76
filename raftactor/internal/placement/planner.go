// Package placement decides when a leader hands over to a better voter: one that reaches more voters, or the same ones
// and has a higher priority. It has no clock and does no I/O.
//
// A voter must be healthy (see judge), and stay better for reachElections or priorityElections. Reach is a net count: a
// voter that gains m4 and m5 and loses m3 is better, whatever its priority. A transfer for priority may lose nobody.
// Among several better voters, outranks chooses. No transfer is due during the Pause that follows the last one.
//
// Every transfer raises the number of voters that the leader reaches, or keeps it and raises the leader's priority. So
// leadership cannot go round in a circle while the network stays the same. A member that sends no notes, such as etcd,
// is never chosen and never counts as gained, but does count as lost.
//
// A transfer for reach is withheld while it would slow most calls down and help no client; see clientload.go.
package placement

import (
	"slices"

	"troupe/proto"
)

// For how many election timeouts without a break a voter must be the better choice. reachElections outlasts the time by
// which the leader and a follower can differ in noticing that a member has died or returned.
const (
	reachElections    = 3
	priorityElections = 10
)

// View is what the leader knows at a tick.
type View struct {
	Term     proto.Term
	Self     proto.MemberID
	Priority uint16
	// Voters is the sorted list of all voters, and Followers has an element for each but Self.
	Voters    []proto.MemberID
	Followers []Follower
	// Tried is the last voter that was asked to take over, or else Self.
	Tried proto.MemberID
	// PauseSeconds is what is left of the Pause.
	PauseSeconds int
	// Busy says that the leader has not applied an entry of its term, or that a membership change is under way.
	Busy bool
	// Calls is the number of recent calls by the leader's own clients. Forwarded counts the proposals, in the same time,
	// of the members that report no Load.
	Calls, Forwarded uint64
}

// Follower is a voter as the leader sees it.
type Follower struct {
	ID proto.MemberID
	// Heard says that it has answered within an election timeout, over whichever connection.
	Heard bool
	// Connected says that the leader's transport is connected to it.
	Connected bool
	// Sound says that it has a state machine and a disk that is neither full nor slow.
	Sound bool
	// Match is its last entry. CaughtUp says that it has what was committed an election timeout ago.
	Match    uint64
	CaughtUp bool
	// Report is the note of its last heartbeat response.
	Report Note
}

// HasMachine is false for a voter that has said that it has lost its state machine.
func (f Follower) HasMachine() bool { return f.Report.Kind != LogOnly }

// Plan is the outcome of a tick.
type Plan struct {
	proto.Placement
	// LinkCheck says that the followers should find out whom they reach.
	LinkCheck bool
}

// Due reports whether leadership should be handed to Preferred now.
func (p Plan) Due() bool { return p.Preferred != 0 && p.Blocker == "" }

// Planner follows the views of one leader.
type Planner struct {
	electionTicks int
	// term and voters are those for which the candidates were observed, during age ticks.
	term       proto.Term
	voters     uint32
	age        int
	candidates map[proto.MemberID]candidate
}

// candidate is the judgement of one follower.
type candidate struct {
	Follower
	// gain is how many more voters it reaches than the leader.
	gain    int
	blocker proto.PlacementBlocker
	// withheld says that its gain helps no client, and is not worth a transfer now.
	withheld bool
	// betterFor counts the ticks for which it has been better than the leader, and gainingFor those with a gain.
	betterFor, gainingFor int
}

// New returns a planner.
func New(electionTicks int) *Planner {
	return &Planner{electionTicks: electionTicks, candidates: map[proto.MemberID]candidate{}}
}

// Tick takes the view after some ticks.
func (p *Planner) Tick(ticks int, v *View) Plan {
	ticks = min(ticks, max(1, p.electionTicks/2)) // a late leader has observed nothing meanwhile
	if voters := Fingerprint(v.Voters); v.Term != p.term || voters != p.voters {
		p.term, p.voters, p.age = v.Term, voters, 0
		clear(p.candidates)
	}
	p.age += ticks
	var best candidate
	var linkCheck bool
	for i := range v.Followers {
		f := &v.Followers[i]
		c := p.assess(v, f)
		wanted := c.gain > 0 && c.blocker == "" || f.Report.Priority > v.Priority
		if before := p.candidates[f.ID]; wanted && c.blocker == "" {
			c.betterFor = before.betterFor + ticks
			if c.gain > 0 {
				c.gainingFor = before.gainingFor + ticks
			}
		}
		p.candidates[f.ID] = c
		if wanted && (best.ID == 0 || c.outranks(best, v)) {
			best = c
		}
		linkCheck = linkCheck || !f.Heard || f.Report.Priority != v.Priority
	}
	// A new leader has heard nobody yet.
	return Plan{Placement: p.conclude(v, best), LinkCheck: linkCheck && p.age > p.electionTicks}
}

func (p *Planner) assess(v *View, f *Follower) candidate {
	c := candidate{Follower: *f}
	switch {
	case !f.Heard || !f.Connected:
		c.blocker = proto.BlockerUnreachable // followers forward lease renewals to the leader's peer port
	case !f.Sound:
		c.blocker = proto.BlockerDisk
	case !f.CaughtUp:
		c.blocker = proto.BlockerBehind
	case f.Report.Kind != None && !f.Report.Ready:
		c.blocker = proto.BlockerUnready
	case f.Report.Kind != LinkCheck || f.Report.Voters != p.voters:
		c.blocker = proto.BlockerObserving
	default:
		gained, lost := compareLinks(v, f)
		if gained > lost {
			c.gain = gained - lost
			c.withheld = f.Report.Priority <= v.Priority && servesMostCalls(v) && !gainsClients(v, f)
		} else if lost > 0 {
			c.blocker = proto.BlockerLinks
		}
	}
	return c
}

// compareLinks counts the voters that only follower f reaches, and those that only the leader reaches.
//
// A connection stays open for seconds after its peer has died, so only a pong proves that f reaches a voter. Otherwise
// the death of m3 would look like a cut link: the leader m1 no longer hears m3, while m2 is still connected to it.
//
// An etcd member sends no pongs, so by that rule every candidate would lose it. If the leader hears a voter that sends
// no notes, that voter is alive, and f's connection to it is proof enough.
func compareLinks(v *View, f *Follower) (gained, lost int) {
	for i := range v.Followers {
		other := &v.Followers[i]
		position := slices.Index(v.Voters, other.ID)
		switch answers := f.Report.Responsive.Has(position); {
		case other == f:
		case other.Heard && dialsOnlyTheLeader(v, other, f):
			lost++
		case answers == other.Heard:
		case answers:
			gained++
		case other.Report.Kind != None || !f.Report.Connected.Has(position):
			lost++
		}
	}
	return gained, lost
}

// dialsOnlyTheLeader reports whether a follower can connect to the leader and not to the candidate. Raft would work
// over the candidate's connections, but the follower could not forward lease renewals.
func dialsOnlyTheLeader(v *View, follower, candidate *Follower) bool {
	r := &follower.Report
	return r.Kind == LinkCheck && r.Voters == Fingerprint(v.Voters) && r.Connected.Has(slices.Index(v.Voters, v.Self)) &&
		!r.Connected.Has(slices.Index(v.Voters, candidate.ID))
}

// conclude says why the best candidate should lead, and what still prevents that.
//
// Members notice a change at different times. When m3 returns, m2 may hear it before the leader m1 does, and seems to
// reach more for a moment. So a candidate must stay better without a break, for reachElections or priorityElections.
func (p *Planner) conclude(v *View, best candidate) proto.Placement {
	if best.ID == 0 {
		return proto.Placement{}
	}
	placement := proto.Placement{Preferred: best.ID, Reason: proto.ReasonPriority, Blocker: best.blocker}
	if best.gain > 0 {
		placement.Reason = proto.ReasonReach
	}
	stable := best.gainingFor >= reachElections*p.electionTicks ||
		best.Report.Priority > v.Priority && best.betterFor >= priorityElections*p.electionTicks
	switch {
	case best.blocker != "":
	case v.PauseSeconds > 0:
		placement.Blocker, placement.PauseSeconds = proto.BlockerPause, v.PauseSeconds
	case !stable || v.Busy:
		placement.Blocker = proto.BlockerObserving
	case best.withheld:
		placement.Blocker = proto.BlockerClients
	}
	return placement
}
