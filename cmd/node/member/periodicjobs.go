package member

import (
	"context"
	"time"

	"troupe/proto"
	"troupe/proto/etcdversion"
)

const (
	// versionPollPause separates two polls of a leader while the term and the membership stay the same. While the cluster
	// has no version, every member polls with firstVersionPollPause, so that the first leader has the answers at once.
	versionPollPause      = time.Second
	firstVersionPollPause = 50 * time.Millisecond
)

// PeriodicJob is a job that repeats. Its context ends when the member begins to stop; the stop does not wait for it.
type PeriodicJob struct {
	// Name, which is unique, and StuckAfter are as in actors.Job.
	Name       string
	StuckAfter time.Duration
	// Every is the pause between two runs.
	Every time.Duration
	// Always runs it from the member's start on. Otherwise it runs only while the member is ready and leads, each time
	// after a pause.
	Always bool
	Run    func(context.Context)
}

// versionPoll is the state in which the last poll began.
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

// pollVersions asks the peers for their versions while an answer could change the cluster version.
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

// versionIsFinal reports whether no answer could change the cluster version: it never exceeds this member's own, and
// only a downgrade lowers it.
func (c *core) versionIsFinal() bool {
	m := c.facts.Members
	return c.cfg.Version == "" || m.DowngradeTarget == "" &&
		etcdversion.Of(m.ClusterVersion) == etcdversion.Of(c.cfg.Version)
}
