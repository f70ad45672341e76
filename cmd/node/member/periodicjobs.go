package member

import (
	"context"
	"time"

	"troupe/proto"
	"troupe/proto/etcdversion"
)

const (
	// versionPollPause is the pause between two polls in which a leader asks its peers for their versions. A change of the
	// term or the membership starts a poll at once, unless one is running. The polls end when no response could change the
	// cluster version.
	//
	// While the cluster has no version yet, every member polls, with firstVersionPollPause. The first leader then already
	// has the versions when it is elected.
	versionPollPause      = time.Second
	firstVersionPollPause = 50 * time.Millisecond
)

// PeriodicJob is a job that repeats. Its context ends when the member begins to stop; the stop does not wait for it.
type PeriodicJob struct {
	// Name and StuckAfter have the same meaning as in actors.Job. Name must be unique.
	Name       string
	StuckAfter time.Duration
	// Every is the pause between two runs.
	Every time.Duration
	// Always makes the job run on every member, from Client.Begin on. Without Always, the job runs only while the member
	// is ready and is the leader, and a pause also precedes its first run.
	Always bool
	Run    func(context.Context)
}

// versionPoll is the leader term and the membership at the time when the last poll of the peers' versions began.
type versionPoll struct {
	term    proto.Term
	members *proto.Membership
}

func (c *core) beginPeriodicJobs() {
	for i, d := range c.cfg.PeriodicJobs {
		if d.Always {
			c.run(firstPeriodicJob+Task(i), 0)
		}
	}
}

func (c *core) armLeaderJobs() {
	for i, d := range c.cfg.PeriodicJobs {
		if !d.Always {
			c.armPeriodicJob(firstPeriodicJob + Task(i))
		}
	}
}

func (c *core) armPeriodicJob(task Task) {
	c.emit(arm{timer{taskTimer, task}, c.cfg.PeriodicJobs[task-firstPeriodicJob].Every})
}

func (c *core) runPeriodicJobs(m message) {
	switch m := m.(type) {
	case due:
		switch {
		case m.task < firstPeriodicJob:
		case c.cfg.PeriodicJobs[m.task-firstPeriodicJob].Always || c.facts.Raft.LeaderTerm != 0 && c.state != Damaged:
			c.run(m.task, 0)
		default:
			c.armPeriodicJob(m.task)
		}
	case ended:
		if m.task >= firstPeriodicJob {
			c.armPeriodicJob(m.task)
		}
	}
}

// pollVersions asks the peers for their versions, for as long as a response could change the cluster version.
func (c *core) pollVersions(m message) {
	if d, ok := m.(due); ok && d.task == PollVersions {
		c.polled = versionPoll{}
	}
	now := versionPoll{c.facts.Raft.LeaderTerm, c.facts.Members}
	if !c.begun || c.state > Degraded || c.running[PollVersions] || now.members == nil || c.versionIsFinal() {
		return
	}
	pause := versionPollPause
	if now.members.ClusterVersion == "" {
		pause = firstVersionPollPause
	} else if now.term == 0 {
		return
	}
	if now != c.polled {
		c.polled = now
		c.run(PollVersions, 0)
	} else if e, ok := m.(ended); ok && e.task == PollVersions {
		c.emit(arm{timer{taskTimer, PollVersions}, pause})
	}
}

// versionIsFinal reports whether no peer's version could change the cluster version. That is so if the cluster version
// equals this member's own, which it never exceeds, and no downgrade is under way that would lower it.
func (c *core) versionIsFinal() bool {
	m := c.facts.Members
	return c.cfg.Version == "" || m.DowngradeTarget == "" &&
		etcdversion.Of(m.ClusterVersion) == etcdversion.Of(c.cfg.Version)
}
