// Package placement decides when a leader transfers leadership to a better voter. A voter is better if it reaches more
// voters than the leader, or if it reaches the same voters and has a higher priority. The package has no clock and does
// no I/O.
//
// A candidate must be healthy (see Planner.assess), and must stay better for reachElections or priorityElections. Reach
// is a net count: a voter that reaches m4 and m5, which the leader does not, but misses m3, is better whatever its
// priority. A transfer for priority must not lose the connection to any voter. If several voters are better,
// candidate.outranks chooses between them. No transfer is due during the Pause after the previous transfer.
//
// Every transfer to a better voter either raises the number of voters that the leader reaches, or keeps that number and
// raises the leader's priority. So leadership cannot move in a circle while the network stays the same. A member that
// adds no Note to its heartbeat responses, such as etcd, never counts as better, although Planner.Successor may choose
// it when the leader must step down. It never counts as a voter that a candidate gains, but does count as one that a
// candidate loses.
//
// A transfer for reach is deferred while it would slow down most calls and help no client, unless the candidate also
// has a higher priority than the leader; see clientload.go.
package placement

import (
	"slices"

	"troupe/proto"
)

// The number of election timeouts for which a voter must continuously be a better choice than the leader before
// leadership moves to it. reachElections applies if it reaches more voters, and priorityElections if it has a higher
// priority. The leader and a follower notice at different times that a member has died or returned, and reachElections
// is longer than that difference.
const (
	reachElections    = 3
	priorityElections = 10
)

// View is the leader's information about the voters at one tick.
type View struct {
	Term     proto.Term
	Self     proto.MemberID
	Priority uint16
	// Voters is the sorted list of all voters. Followers has an element for each voter except Self.
	Voters    []proto.MemberID
	Followers []Follower
	// Tried is the target of the last attempted leadership transfer, or Self if there was none.
	Tried proto.MemberID
	// PauseSeconds is the remaining time of the Pause.
	PauseSeconds int
	// Busy is set if the leader has not yet applied an entry of its term, or if a membership change is in progress.
	Busy bool
	// Calls is the number of recent calls by the leader's own clients. Forwarded is the number of proposals that were
	// forwarded in the same period by members that do not report their own number of calls, such as learners and etcd
	// members.
	Calls, Forwarded uint64
}

// Follower is a voter as the leader sees it.
type Follower struct {
	ID proto.MemberID
	// Heard is set if the follower has responded within the last election timeout, over any connection.
	Heard bool
	// Connected is set if the leader's transport has a connection to the follower.
	Connected bool
	// Sound is set if the follower has a working state machine, and its disk is neither full nor slow.
	Sound bool
	// Match is the index of the follower's last entry. CaughtUp is set if the follower has the entries that were committed
	// an election timeout ago.
	Match    uint64
	CaughtUp bool
	// Report is the Note in the follower's last heartbeat response.
	Report Note
}

// HasMachine returns false if the follower has reported that it has lost its state machine.
func (f Follower) HasMachine() bool { return f.Report.Kind != LogOnly }

// Plan is the outcome of a tick.
type Plan struct {
	proto.Placement
	// LinkCheck is set if the followers should check which voters they can reach.
	LinkCheck bool
}

// Due reports whether leadership should be handed to Preferred now.
func (p Plan) Due() bool { return p.Preferred != 0 && p.Blocker == "" }

// Planner tracks a leader's View from tick to tick, and decides when a leadership transfer is due.
type Planner struct {
	electionTicks int
	// The candidates have been observed for age ticks, in this term and with the voters that have this Fingerprint.
	term       proto.Term
	voters     uint32
	age        int
	candidates map[proto.MemberID]candidate
}

// candidate is the assessment of one follower as a possible leader.
type candidate struct {
	Follower
	// gain is how many more voters the follower reaches than the leader does.
	gain    int
	blocker proto.PlacementBlocker
	// withheld is set if a transfer for the follower's gain is deferred, because it would help no client.
	withheld bool
	// betterFor is the number of consecutive ticks for which the follower has been a better choice than the leader.
	// gainingFor is the number of consecutive ticks for which it has been better and has also reached more voters than the
	// leader.
	betterFor, gainingFor int
}

// New returns a planner.
func New(electionTicks int) *Planner {
	return &Planner{electionTicks: electionTicks, candidates: map[proto.MemberID]candidate{}}
}

// Tick advances the planner by some ticks, and returns the plan for the current view.
func (p *Planner) Tick(ticks int, v *View) Plan {
	// If many ticks arrive at once, the leader was not running and has observed nothing, so do not count them all.
	ticks = min(ticks, max(1, p.electionTicks/2))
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
	// Request no link check in the first election timeout, because a new leader has not had responses from anyone yet.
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

// compareLinks counts the voters that only follower f reaches (gained), and those that only the leader reaches (lost).
// A voter that can dial the leader but not f counts as lost too (see dialsOnlyTheLeader).
//
// A connection stays open for seconds after its peer has died, so only a Pong, the response to f's ping, proves that f
// reaches a voter. Otherwise the death of m3 would look like a cut link: the leader m1 gets no responses from m3, while
// m2 still has a connection to m3.
//
// An etcd member sends no Pong, so by that rule it would count as lost for every candidate. There is therefore an
// exception for a voter that adds no Note to its heartbeat responses. If that voter responds to the leader, it is
// alive, and f's connection to it is proof enough.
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

// dialsOnlyTheLeader reports whether follower can open a connection to the current leader but not to candidate. If
// candidate became the leader, raft would work over the connections that candidate opens, but follower could not
// forward lease renewals.
func dialsOnlyTheLeader(v *View, follower, candidate *Follower) bool {
	r := &follower.Report
	return r.Kind == LinkCheck && r.Voters == Fingerprint(v.Voters) && r.Connected.Has(slices.Index(v.Voters, v.Self)) &&
		!r.Connected.Has(slices.Index(v.Voters, candidate.ID))
}

// conclude returns the Placement for the best candidate: the reason why it should lead, and what still blocks the
// transfer.
//
// Members notice a change at different times. When m3 returns, m2 may get a response from m3 before the leader m1 does,
// and so briefly seems to reach more voters. Therefore a candidate must stay better without interruption, for
// reachElections or priorityElections.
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
