package member

import "time"

// A member in the state Detached or Damaged has stopped serving its clients, but must not exit yet. A detached member's
// files have left their path, so its open files may be the only copy of the data. A damaged member's database is
// corrupt, but the quorum may need its vote. So the member keeps running until the task CheckReplaceable reports that
// it may stop.

// replaceablePause is the pause before each run of CheckReplaceable, which checks whether a member that has stopped
// serving may exit. Suppose that m1 and m2 lose their databases at the same time. The pause lets each publish its state
// before the other asks, so neither exits because it takes the other for healthy.
const replaceablePause = time.Second

// detach takes the member out of service, because its files are no longer at their path. The member keeps running so
// that an operator can download a snapshot. If it cannot serve a snapshot, it stops instead.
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

// loseDatabase takes the member out of service, because its database is corrupt or unreadable. The WAL is intact, so
// the member keeps voting and appending entries. It stops instead if no other member can use its vote, as with a
// learner or the only voter. It also stops before Client.Begin, and if its files have left their path (the state
// Detached).
func (c *core) loseDatabase(cause error) {
	switch {
	case c.state.stops() || c.state == Damaged:
	case !c.begun || c.state == Detached || c.facts.Raft.Learner || !c.hasOtherVoters():
		c.dispatch(leave{cause: cause, atOnce: true})
	default:
		c.readiness.Damaged = true
		c.readiness.Leaderless = !c.readiness.Ready // release the connections that a starting member holds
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

// damaged handles a message in the state Damaged. Unlike a detached member, a damaged member keeps running its periodic
// jobs, because it may have to keep voting for days.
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
