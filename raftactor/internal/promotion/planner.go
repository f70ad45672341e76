// Package promotion decides when a leader promotes a learner, or replaces a dead voter with a standby learner. It has
// no clock and does no I/O. The raft actor passes in a View at each tick, and carries out the resulting Decision.
//
// A replacement first removes the dead voter, and then promotes the standby. Neither step then needs more votes than
// the surviving voters have, so the standby may fail at any point. For example, m3 of the voters m1, m2 and m3 is dead.
// If the standby m4 were promoted first, the quorum would be three of four, and would depend on m4.
package promotion

import (
	"time"

	"troupe/proto"
)

// Periods, in election timeouts.
const (
	// policyLifetime is how long a learner's reported policy stays valid, counted from when the learner was asked.
	policyLifetime = 3
	// silenceMin is the minimum time for which a voter must be unresponsive before it is removed, even if the standby's
	// policy has a shorter Delay.
	silenceMin = 2
	// retryPause is the wait between a failed membership change and the next attempt.
	retryPause = 2
)

// Peer is the leader's view of another member.
type Peer struct {
	ID      proto.MemberID
	Learner bool
	// Started is set if the member has published its name.
	Started bool
	// Heard is set if the member has responded within the last election timeout.
	Heard bool
	// Connected is the age in ticks of the leader's connection to the member, or 0 if there is no connection.
	Connected int
	// Match is the last log index that the member has acknowledged.
	Match uint64
}

func (p *Peer) live() bool { return p.Heard && p.Connected > 0 }

// View is what the leader sees at one tick.
type View struct {
	// Term is the term in which this member leads. It is 0 if the member does not lead, or cannot assess its peers
	// reliably, for example because its own disk is stalled.
	Term   proto.Term
	Commit uint64
	// Peers are all other members, ordered by ID.
	Peers []Peer
	// PendingReplacement is set if the last membership change was a RemoveDead, by this leader or by an earlier one.
	PendingReplacement bool
	// Busy is set if no membership change can be proposed now.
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

// Decision is a membership change to propose now. The zero value means no change.
type Decision struct {
	Action Action
	Member proto.MemberID
	// Observed is how long the learner has kept up with the leader, or how long the voter has been unresponsive.
	Observed time.Duration
}

// Question is a request to fetch a learner's policy. Each Question must be passed to Planner.RecordPolicy exactly once.
type Question struct {
	Member proto.MemberID
	asked  int
}

// candidate is a learner that has kept up with the leader without interruption from the tick since onwards.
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
	// target is the index that a learner must have to count as keeping up. It is the commit index of one to two election
	// timeouts ago.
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

// Reset discards all observations. Call it after the process was paused, because the planner has not observed the peers
// during the pause.
func (p *Planner) Reset() { p.term, p.candidates, p.silentSince = 0, nil, nil }

// Failed reports that the last decision could not be carried out. The next decision is delayed by retryPause.
func (p *Planner) Failed() { p.retryAt = p.now + retryPause*p.election }

// RecordPolicy records a learner's response to q, the leader's request for its policy. The policy tells whether and
// when the learner is to be promoted, and is the zero value if the learner reported none. The result is true if this is
// the learner's first recorded policy, or differs from the previous one.
//
// The response is ignored if the learner has disconnected or fallen behind since q was asked, because the learner may
// have restarted with another role.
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

// observe updates which learners are keeping up and which voters are unresponsive, and since when.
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
	// Promote only if the live voters alone would be a quorum of the larger cluster. A cluster with a single voter is
	// exempt, because it could never grow under that rule.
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

// removal returns the decision to remove the voter that has been unresponsive longest, if that time is at least delay.
// Otherwise it returns the zero Decision.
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
