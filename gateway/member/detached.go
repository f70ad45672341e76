package member

import "time"

// replaceablePause separates two runs of CheckReplaceable.
const replaceablePause = time.Second

// detach takes a member out of service whose files are no longer at their path. One that serves no snapshot yet has no
// reason to stay.
func (c *core) detach(m detach) {
	switch {
	case c.state.stops() || c.state == Detached:
	case !c.readiness.Ready && !c.readiness.Alone:
		c.leave(leave{cause: m.cause})
	default:
		c.cancelTasks()
		c.readiness.Detached = true
		c.readiness.Behind = true
		c.readiness.QuorumLost = true
		c.readiness.LeaderLost = true
		c.enter(Detached)
		c.emit(note{noteDetached, m.cause})
		c.run(Withdraw, 0)
	}
}

func (c *core) detached(m message) {
	switch m := m.(type) {
	case leave:
		c.leave(m)
	case due:
		if m.kind == tickTimer {
			c.armTick()
			c.emit(shed{})
		} else if m.task == CheckReplaceable {
			c.run(CheckReplaceable, 0)
		}
	case ended:
		if m.task == Withdraw || m.task == CheckReplaceable && c.succeeded(m) {
			c.emit(arm{timer{taskTimer, CheckReplaceable}, replaceablePause})
		}
	}
}
