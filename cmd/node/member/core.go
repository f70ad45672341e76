package member

import (
	"errors"
	"fmt"
	"time"

	"troupe/gateway/serving"
	"troupe/proto"
	"troupe/raftactor"
)

const (
	// publishRetryPause is the pause before a failed Publish task is repeated. publishWarningPause is the least time
	// between two warnings about such failures.
	publishRetryPause   = 50 * time.Millisecond
	publishWarningPause = 5 * time.Second
)

// core is the member's state machine. It reads only the settings of its Config, and never calls its functions.
type core struct {
	cfg   *Config
	state State
	begun bool
	// now is the time since the actor started.
	now     time.Duration
	facts   Facts
	running map[Task]bool
	// readiness is the core's current decision. published is the last value that a publish effect has given the shell.
	readiness, published serving.Readiness
	out                  []effect

	// leaderless counts the consecutive ticks for which the starting member has known no leader.
	leaderless int
	// publishTerm is the term of the leader to which the running Publish task has sent its proposal, or 0.
	publishTerm proto.Term
	warnedAt    time.Duration
	polled      versionPoll
	contact     contact
	lag         lag
	stop        stopPlan
	opening     opening
	search      search
	status      status
	admission   admission
	// unkept are the findings that have not been stored on disk yet, at most one of each kind.
	unkept []proto.Finding
}

// handle processes a message and returns its effects. The returned slice is valid only until the next call.
func (c *core) handle(now time.Duration, m message) []effect {
	c.now, c.out = now, c.out[:0]
	switch m := m.(type) {
	case observed:
		c.facts = m.Facts
		c.readiness.Hidden = m.Raft != nil && (c.cfg.HideLearner && m.Raft.Learner || c.awaitsVote())
	case ended:
		delete(c.running, m.task)
	case detach:
		c.detach(m)
	}
	if !c.open(m) && !c.keepFindings(m) && (c.state.delayed() || !c.respondToPeers(m)) {
		c.dispatch(m)
	}
	c.publish()
	return c.out
}

// dispatch gives a message to the function of the current state.
func (c *core) dispatch(m message) {
	switch c.state {
	case Waiting, Withheld, Postponed:
		c.notServing(m)
	case Repairing:
		c.repairing(m)
	case Searching:
		c.searching(m)
	case Bootstrapping:
		c.bootstrapping(m)
	case Enrolling:
		c.enrolling(m)
	case Starting:
		c.starting(m)
	case Joining:
		c.joining(m)
	case Learning:
		c.learning(m)
	case Serving:
		c.serving(m)
	case Degraded:
		c.degraded(m)
	case Detached:
		c.withdrawn(m)
	case Damaged:
		c.damaged(m)
	case HandingOver:
		c.handingOver(m)
	case Draining:
		c.draining(m)
	case Stopped:
	}
}

func (c *core) starting(m message) {
	switch m := m.(type) {
	case begin:
		c.begun = true
		c.armTick()
		if c.stop.leave != (leave{}) {
			c.leave(c.stop.leave)
			return
		}
		c.beginPeriodicJobs()
		c.run(CheckData, 0)
	case leave:
		if c.begun {
			c.leave(m)
		} else if c.stop.leave == (leave{}) {
			c.stop.leave = m // wait for begin, which brings the clients that the stop must drain
		}
		return
	case ended:
		if m.task == CheckData && c.succeeded(m) {
			c.warnedAt = c.now // delay the first warning: an election or a snapshot may fail a healthy Publish
			c.enter(Joining)
			c.beginPublish()
		}
	}
	c.awaitLeader(m)
	c.runPeriodicJobs(m)
	c.pollVersions(m)
}

func (c *core) joining(m message) {
	switch m := m.(type) {
	case leave:
		c.leave(m)
	case observed:
		c.followPublish()
	case due:
		if m.timer == (timer{taskTimer, Publish}) {
			c.beginPublish()
		}
	case ended:
		switch {
		case m.task == Publish:
			c.endPublish(m.err)
		case m.task == SettleVersion && c.succeeded(m):
			c.run(Prepare, 0)
		case m.task == Prepare && c.succeeded(m):
			c.beginServing()
		}
	}
	c.awaitLeader(m)
	c.runPeriodicJobs(m)
	c.pollVersions(m)
}

func (c *core) learning(m message) {
	switch m := m.(type) {
	case leave:
		c.leave(m)
	case observed:
		if !c.awaitsVote() {
			c.beginServing()
		}
	}
	c.awaitLeader(m)
	c.runPeriodicJobs(m)
}

func (c *core) beginServing() {
	if c.awaitsVote() {
		c.enter(Learning)
		c.emit(note{kind: noteLearning})
		return
	}
	c.readiness.Ready, c.contact = true, contact{term: c.facts.Raft.Term}
	c.enter(Serving)
	c.armLeaderJobs()
}

// awaitsVote reports whether the member runs with --initial-cluster-state=auto, and has yet to be promoted to a voter.
// It returns false for a member that is configured to stay a learner.
//
// Clients already have a member that awaits promotion among their endpoints. A client without health checks would lose
// its watches and leases on a learner, so the member holds client connections until its promotion.
func (c *core) awaitsVote() bool {
	f := c.cfg.AutoBootstrap
	if f == nil || f.Self.StaysLearner {
		return false
	}
	if c.facts.Members == nil || c.facts.Raft.Learner {
		return true
	}
	self := c.facts.Members.Member(c.facts.Raft.Member)
	return self == nil || self.IsLearner
}

func (c *core) serving(m message) {
	if c.work(m) && c.readiness.Degraded() {
		c.enter(Degraded)
	}
}

func (c *core) degraded(m message) {
	if c.work(m) && !c.readiness.Degraded() {
		c.enter(Serving)
	}
}

// work handles a message in the states Serving and Degraded. It returns false if the message has begun the stop.
func (c *core) work(m message) bool {
	if m, ok := m.(leave); ok {
		c.leave(m)
		return false
	}
	c.monitor(m)
	c.runPeriodicJobs(m)
	c.pollVersions(m)
	return true
}

// succeeded reports whether a task of the start has succeeded. If the task has failed, succeeded begins the stop.
func (c *core) succeeded(m ended) bool {
	if m.err != nil {
		c.leave(leave{cause: m.err})
	}
	return m.err == nil
}

func (c *core) beginPublish() {
	c.publishTerm = 0
	c.run(Publish, 0)
	c.followPublish()
}

// followPublish cancels the running Publish task, which proposes the member's name and client URLs, when a leader of
// another term is known. A forwarded proposal is lost when the leader changes, and the task would otherwise wait for
// the whole request timeout.
func (c *core) followPublish() {
	raft := c.facts.Raft
	if !c.running[Publish] || raft.Leader == 0 {
		return
	}
	if c.publishTerm != 0 && c.publishTerm != raft.Term {
		c.emit(cancel{Publish, raftactor.ErrTimeoutLeaderFail})
	}
	c.publishTerm = raft.Term
}

// endPublish handles the result of the Publish task, which proposes the member's name and client URLs. After a success,
// the start goes on with SettleVersion, the wait for a cluster version. An error that a retry cannot fix stops the
// member. After any other error, the task is repeated.
func (c *core) endPublish(err error) {
	switch {
	case err == nil:
		c.run(SettleVersion, 0)
	case errors.Is(err, raftactor.ErrStopped), errors.Is(err, raftactor.ErrOldEtcd):
		c.leave(leave{cause: err})
	case errors.Is(err, raftactor.ErrInvalidRequest), errors.Is(err, raftactor.ErrRequestTooLarge):
		c.leave(leave{cause: fmt.Errorf("publish this member's name and URLs to the cluster: %w", err)})
	default:
		if c.now-c.warnedAt >= publishWarningPause {
			c.warnedAt = c.now
			c.emit(note{noteUnpublished, err})
		}
		c.emit(arm{timer{taskTimer, Publish}, publishRetryPause})
	}
}

// awaitLeader counts the ticks for which a starting member has known no leader. Such a member may never become ready,
// and the gRPC services for health and introspection must be able to report that. So after serving.QuorumLostTicks, the
// member releases the client connections that it has been holding. No ticks are counted while the member waits to be
// promoted to a voter.
//
// If Facts.MayServeAlone is set, the member then also serves the calls that need only its local data, provided that it
// is in the state Joining and no election waits for its disk. It does not serve them any earlier, because that data may
// be older than what the member served before its restart.
func (c *core) awaitLeader(m message) {
	if !isTick(m) {
		return
	}
	c.armTick()
	if c.facts.Raft.Leader != 0 || c.awaitsVote() {
		c.leaderless = 0
		return
	}
	c.leaderless++
	if c.leaderless >= serving.QuorumLostTicks {
		c.readiness.Leaderless = true
		if c.state == Joining && !c.readiness.Alone && !c.facts.SyncingVote && c.facts.MayServeAlone {
			c.readiness.Alone = true
			c.emit(note{kind: noteAlone})
		}
	}
}

func (c *core) emit(e effect) { c.out = append(c.out, e) }

func (c *core) enter(s State) {
	c.state = s
	c.publish()
	c.emit(entered{s})
}

func (c *core) enterOnce(s State) {
	if c.state != s {
		c.enter(s)
	}
}

func (c *core) run(task Task, limit time.Duration) {
	c.running[task] = true
	c.emit(run{task: task, limit: limit})
}

func (c *core) publish() {
	if c.readiness != c.published {
		c.published = c.readiness
		c.emit(publish{c.readiness})
	}
}
