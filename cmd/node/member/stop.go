package member

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"troupe/raftactor"
)

const (
	// drainMax bounds how long requests that were admitted may take after the stop signal.
	drainMax = 5 * time.Second
	// goAwayMax is the part of it in which new requests are still served, for clients that have not seen GOAWAY yet.
	goAwayMax = 2 * time.Second
	// The only voter's clients have nowhere to go, and cannot renew their leases, until it is back. So it waits only for
	// requests that are on their way: for soleGoAwayMin, and soleRoundTrips of its most distant client.
	soleGoAwayMin  = 200 * time.Millisecond
	soleRoundTrips = 2
	// relayHeartbeats is for how many heartbeat intervals, up to relayMax, a former leader stays to pass on proposals.
	// Followers send them to it until they hear of the new term, and nothing tells it when they have.
	relayHeartbeats = 3
	relayMax        = time.Second
	// removalGrace is how long a removed member runs on, so that the commit of its removal reaches the others and the
	// client that asked for it. etcd's number.
	removalGrace = time.Second
	// removedDrainMax replaces drainMax after that: a request that needs the cluster can no longer finish.
	removedDrainMax = 500 * time.Millisecond
)

// stopPlan is why the member stops and how far it is.
type stopPlan struct {
	leave
	// removed makes the stop clean, as in etcd; cause is nil then.
	removed          bool
	began, drainEnds time.Duration
	drained          bool
	// awaitsKeep says that only a finding is left to store.
	awaitsKeep bool
}

// leave begins the stop.
func (c *core) leave(m leave) {
	c.stop = stopPlan{leave: m}
	c.readiness.Behind = c.readiness.Behind || m.atOnce
	c.cancelTasks()
	c.enter(HandingOver)
	if !errors.Is(m.cause, raftactor.ErrRemovedFromCluster) {
		c.turnUnready()
		return
	}
	c.stop.cause, c.stop.removed = nil, true
	c.emit(note{noteRemoved, m.cause})
	c.emit(arm{timer{kind: graceTimer}, removalGrace})
}

func (c *core) cancelTasks() {
	for _, task := range slices.Sorted(maps.Keys(c.running)) {
		if task != confirm && task != keep {
			c.emit(cancel{task, context.Canceled})
		}
	}
}

func (c *core) handingOver(m message) {
	c.monitorUntilDrained(m)
	inGrace := !c.readiness.Stopping
	switch m := m.(type) {
	case leave:
		if inGrace && m.signal != nil {
			c.stop.signal = m.signal
			c.turnUnready()
		}
	case due:
		if m.kind == graceTimer && inGrace {
			c.turnUnready()
		} else if m.kind == relayTimer {
			c.endHandOver()
		}
	case ended:
		if m.task == HandOver && m.err == nil {
			c.emit(arm{timer{kind: relayTimer}, min(relayHeartbeats*c.cfg.Heartbeat, relayMax)})
		} else if m.task == HandOver {
			c.endHandOver()
		}
	}
}

func (c *core) draining(m message) {
	c.monitorUntilDrained(m)
	switch e, ok := m.(ended); {
	case ok && e.task == goAway:
		c.closeClients()
	case ok && e.task == closeClients:
		if e.err != nil {
			c.emit(note{noteCutOff, e.err})
		}
		if !c.mustHandOver() {
			c.finishStop()
			return
		}
		c.enter(HandingOver) // another member that stops has chosen this one meanwhile
		c.handOver()
	}
}

func (c *core) monitorUntilDrained(m message) {
	if c.readiness.Ready && !c.stop.drained && !c.stop.atOnce && !c.readiness.Detached {
		c.monitor(m)
	}
}

func (c *core) turnUnready() {
	c.stop.began, c.readiness.Stopping = c.now, true
	c.emit(note{kind: noteStopping})
	c.publish()
	c.handOver()
}

// handOver saves the cluster an election timeout without a leader.
func (c *core) handOver() {
	if c.mustHandOver() {
		c.run(HandOver, 2*c.cfg.Election)
	} else {
		c.endHandOver()
	}
}

// endHandOver sends the clients to the other members and serves them until they have left. A member that has failed or
// was removed cannot serve them.
func (c *core) endHandOver() {
	if c.stop.drained {
		c.finishStop()
		return
	}
	c.enter(Draining)
	c.stop.drainEnds = c.now + drainMax
	switch {
	case c.stop.removed, c.stop.atOnce:
		c.stop.drainEnds = c.now + removedDrainMax
		c.closeClients()
	case c.stop.cause != nil:
		c.closeClients()
	default:
		c.running[goAway] = true
		c.emit(run{task: goAway, limit: goAwayMax, brief: !c.hasOtherVoters()})
	}
}

// briefWait returns how long the only voter waits for its clients to leave, unless goAwayMax ends that earlier.
func briefWait(clients Clients) time.Duration {
	return soleGoAwayMin + soleRoundTrips*clients.LongestRoundTrip()
}

func (c *core) closeClients() {
	c.stop.drained = true
	c.run(closeClients, max(c.stop.drainEnds-c.now, 1))
}

func (c *core) mustHandOver() bool {
	return c.facts.Raft.IsLeader() && c.hasOtherVoters() && !c.readiness.Detached
}

func (c *core) hasOtherVoters() bool { return c.facts.Members.HasOtherVoters(c.facts.Raft.Member) }
