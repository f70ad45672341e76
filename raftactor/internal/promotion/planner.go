// Package promotion decides when a leader promotes a learner or replaces a dead voter. It has no clock and does no I/O:
// the raft actor passes in what it sees at each tick and carries out the result.
//
// A replacement removes the dead voter first. Neither step then needs more votes than the surviving voters have, so the
// standby may fail at any point. Promoting first would make the quorum of a three-member cluster depend on it.
package promotion

import (
	"time"

	"troupe/proto"
)

// Periods, in election timeouts.
const (
	// policyLifetime is how long a learner's answer counts, from the moment it was asked.
	policyLifetime = 3
	// silenceMin is the shortest silence after which a voter is removed, whatever the standby asks for.
	silenceMin = 2
	// retryPause separates a failed change from the next one.
	retryPause = 2
)

// Peer is the leader's view of another member.
type Peer struct {
	ID      proto.MemberID
	Learner bool
	// Started says that the member has published its name.
	Started bool
	// Heard says that it has answered within the last election timeout.
	Heard bool
	// Connected is the age of its connection in ticks; 0 without one.
	Connected int
	// Match is the last log index that it has acknowledged.
	Match uint64
}

func (p *Peer) live() bool { return p.Heard && p.Connected > 0 }

// View is what the leader sees at one tick.
type View struct {
	// Term is the term in which this member leads; 0 if it does not, or is unfit to judge its peers.
	Term   proto.Term
	Commit uint64
	// Peers are all other members, ordered by ID.
	Peers []Peer
	// PendingReplacement says that the last membership change was a RemoveDead, under any leader.
	PendingReplacement bool
	// Busy says that no membership change can be proposed now.
	Busy bool
}

// voters counts all voters and the live ones, including the leader.
func (v *View) voters() (all, live int) {
	all, live = 1, 1
	for _, p := range v.Peers {
		if !p.Learner {
			all++
			if p.live() {
				live++
			}
		}
	}
	return all, live
}

func quorum(voters int) int { return voters/2 + 1 }

// Action is a kind of membership change. Its values appear in logs and metrics.
type Action string

// The actions.
const (
	PromoteCaughtUp Action = "promote-learner"
	RemoveDead      Action = "remove-dead-voter"
	PromoteStandby  Action = "promote-standby"
)

// Decision is a membership change to propose now. The zero value is none.
type Decision struct {
	Action Action
	Member proto.MemberID
	// Observed is how long the learner has kept up, or the voter has been silent.
	Observed time.Duration
}

// Question asks a learner for its policy. Each must be passed to Planner.RecordPolicy exactly once.
type Question struct {
	Member proto.MemberID
	asked  int
}

// candidate is a learner that has kept up without a break.
type candidate struct {
	since, nextQuestion int
	policy              proto.LearnerPolicy
	policyUntil         int
}

// Planner holds one leader's observations. It is not safe for concurrent use.
type Planner struct {
	tick     time.Duration
	election int

	now, retryAt int
	term         proto.Term
	// target is the index that a learner must have: the commit index of one to two election timeouts ago.
	target, nextTarget uint64
	nextTargetAt       int
	candidates         map[proto.MemberID]*candidate
	silentSince        map[proto.MemberID]int
	asking             map[proto.MemberID]bool
}

// New returns a planner for the given tick interval and election timeout.
func New(tick time.Duration, electionTicks int) *Planner {
	return &Planner{tick: tick, election: electionTicks, asking: map[proto.MemberID]bool{}}
}

// Reset discards all observations. Call it when the process was paused: it has not seen what happened meanwhile.
func (p *Planner) Reset() { p.term, p.candidates, p.silentSince = 0, nil, nil }

// Failed delays the next decision after one that could not be carried out.
func (p *Planner) Failed() { p.retryAt = p.now + retryPause*p.election }

// RecordPolicy records a learner's policy, the zero value if it gave none, and reports whether that is news. An answer
// from before a break is ignored, because the learner may have restarted with another role.
func (p *Planner) RecordPolicy(q Question, policy proto.LearnerPolicy) (changed bool) {
	delete(p.asking, q.Member)
	c := p.candidates[q.Member]
	if c == nil || q.asked < c.since {
		return false
	}
	changed = c.policy != policy || c.policyUntil == 0
	c.policy, c.policyUntil = policy, q.asked+policyLifetime*p.election
	return changed
}

// Tick advances time by count ticks. It returns the change to propose and the learners to ask.
func (p *Planner) Tick(count int, v View) (Decision, []Question) {
	p.now += count
	if all, live := v.voters(); v.Term == 0 || live < quorum(all) || count >= p.election {
		p.Reset()
		return Decision{}, nil
	}
	if v.Term != p.term {
		p.Reset()
		p.term, p.nextTarget, p.nextTargetAt = v.Term, v.Commit, p.now
	}
	if p.now >= p.nextTargetAt {
		p.target, p.nextTarget, p.nextTargetAt = p.nextTarget, v.Commit, p.now+p.election
	}
	p.observe(v.Peers)
	return p.decide(&v), p.questions(v.Peers)
}

// observe keeps the observations that still hold and starts new ones.
func (p *Planner) observe(peers []Peer) {
	candidates, silentSince := map[proto.MemberID]*candidate{}, map[proto.MemberID]int{}
	for _, peer := range peers {
		switch {
		case !peer.Learner && !peer.Heard:
			since, known := p.silentSince[peer.ID]
			if !known {
				since = p.now
			}
			silentSince[peer.ID] = since
		case peer.Learner && peer.Started && peer.live() && peer.Match >= p.target:
			c := p.candidates[peer.ID]
			if c == nil || peer.Connected < p.now-c.since {
				c = &candidate{since: p.now}
			}
			candidates[peer.ID] = c
		}
	}
	p.candidates, p.silentSince = candidates, silentSince
}

func (p *Planner) questions(peers []Peer) (questions []Question) {
	for _, peer := range peers {
		if c := p.candidates[peer.ID]; c != nil && p.now >= c.nextQuestion && !p.asking[peer.ID] {
			c.nextQuestion, p.asking[peer.ID] = p.now+p.election, true
			questions = append(questions, Question{peer.ID, p.now})
		}
	}
	return questions
}

func (p *Planner) decide(v *View) Decision {
	if v.Busy || p.now < p.retryAt {
		return Decision{}
	}
	// The present voters must be a quorum of the larger cluster. A single voter could never grow by that rule.
	all, live := v.voters()
	mayGrow := all == 1 || live >= quorum(all+1)
	for _, peer := range v.Peers {
		c := p.candidates[peer.ID]
		if c == nil || p.now >= c.policyUntil || p.now-c.since < p.election {
			continue
		}
		switch role, stable := c.policy.Role, p.elapsed(c.since); {
		case role == proto.LearnerAuto && mayGrow && stable >= c.policy.Delay:
			return Decision{PromoteCaughtUp, peer.ID, stable}
		case role == proto.LearnerStandby && v.PendingReplacement && mayGrow:
			return Decision{PromoteStandby, peer.ID, stable}
		case role == proto.LearnerStandby && !v.PendingReplacement:
			if d := p.removal(v.Peers, c.policy.Delay); d.Action != "" {
				return d
			}
		}
	}
	return Decision{}
}

// removal picks the voter that has been silent longest, if that is at least delay.
func (p *Planner) removal(peers []Peer, delay time.Duration) (d Decision) {
	delay = max(delay, time.Duration(silenceMin*p.election)*p.tick)
	for _, peer := range peers {
		if since, silent := p.silentSince[peer.ID]; silent && p.elapsed(since) >= delay && p.elapsed(since) > d.Observed {
			d = Decision{RemoveDead, peer.ID, p.elapsed(since)}
		}
	}
	return d
}

func (p *Planner) elapsed(since int) time.Duration { return time.Duration(p.now-since) * p.tick }
