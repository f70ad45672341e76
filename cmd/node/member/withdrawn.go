package member

import "time"

// A member in Detached or Damaged serves no more, but the cluster would lose something if it exited: the only copy of
// the data, or a vote that the quorum needs. It stays until CheckReplaceable says that this is over.

// replaceablePause precedes each run of CheckReplaceable. Of two members that lose their databases at once, each has
// therefore said so before the other asks.
const replaceablePause = time.Second

// detach takes a member out of service whose files are no longer at their path. One that serves no snapshot has no
// reason to stay.
func (c *core) detach(m detach) {
	switch {
	case c.state.stops() || c.state == Detached:
	case !c.readiness.Ready && !c.readiness.Alone || c.state == Damaged:
		c.leave(leave{cause: m.cause})
	default:
		c.readiness.Detached = true
		c.withdraw(Detached, note{noteDetached, m.cause})
	}
}

// loseDatabase takes a member out of service whose database is damaged or cannot be read. Its WAL is sound, so it goes
// on voting and appending, unless no quorum counts it.
func (c *core) loseDatabase(cause error) {
	switch {
	case c.state.stops() || c.state == Damaged:
	case !c.begun || c.state == Detached || c.facts.Raft.Learner || !c.hasOtherVoters():
		c.dispatch(leave{cause: cause, atOnce: true})
	default:
		c.readiness.Damaged = true
		c.readiness.Leaderless = !c.readiness.Ready // releases the connections that a start holds
		c.withdraw(Damaged, note{noteDamaged, cause})
	}
}

func (c *core) withdraw(s State, why note) {
	c.cancelTasks()
	c.readiness.Behind = true
	c.readiness.QuorumLost = true
	c.readiness.LeaderLost = true
	c.enter(s)
	c.emit(why)
	c.run(Withdraw, 0)
}

// damaged also keeps up its duties, because it may have to vote for days.
func (c *core) damaged(m message) {
	c.withdrawn(m)
	if c.state == Damaged {
		c.runPeriodicJobs(m)
	}
}

func (c *core) withdrawn(m message) {
	switch m := m.(type) {
	case leave:
		m.atOnce = m.atOnce || c.state == Damaged
		c.leave(m)
	case due:
		if m.kind == tickTimer {
			c.armTick()
			c.emit(shed{})
		} else if m.task == CheckReplaceable {
			c.run(CheckReplaceable, 0)
		}
	case ended:
		if m.task == CheckReplaceable && m.err != nil {
			c.withdrawn(leave{cause: m.err})
		} else if m.task == Withdraw || m.task == CheckReplaceable {
			c.emit(arm{timer{taskTimer, CheckReplaceable}, replaceablePause})
		}
	}
}
