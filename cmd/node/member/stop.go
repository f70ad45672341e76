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
	// drainMax is how long the stop waits for client requests that were admitted, counted from the start of Draining.
	drainMax = 5 * time.Second
	// goAwayMax is the first part of drainMax. During that time the member still serves new requests, because some clients
	// have not seen its GOAWAY yet.
	goAwayMax = 2 * time.Second
	// While a cluster's only voter is down, its clients have no other member to go to, and cannot renew their leases. So
	// that member stops quickly, and waits only for requests that are already on their way. It waits for soleGoAwayMin,
	// plus soleRoundTrips round trips to its most distant client, but at most for goAwayMax.
	soleGoAwayMin  = 200 * time.Millisecond
	soleRoundTrips = 2
	// relayHeartbeats is the number of heartbeat intervals for which a stopping member stays after it has transferred
	// leadership, up to relayMax. It stays to forward proposals. Followers send their proposals to the old leader until
	// they learn of the new term, and the old leader cannot tell when they have.
	relayHeartbeats = 3
	relayMax        = time.Second
	// removalGrace is how long a removed member keeps running, so that the other members and the client that asked for the
	// removal learn that it is committed. etcd waits for the same time. A signal ends the wait early.
	removalGrace = time.Second
	// removedDrainMax replaces drainMax for a member that was removed, or that must stop serving at once. A request that
	// needs the cluster cannot finish on such a member.
	removedDrainMax = 500 * time.Millisecond
)

// stopPlan records why the member stops, and how far the stop has got.
type stopPlan struct {
	leave
	// removed is true if the member was removed from the cluster. As in etcd, that is a clean stop, so cause is nil.
	removed          bool
	began, drainEnds time.Duration
	drained          bool
	// awaitsKeep is true when the stop waits only for a finding to be stored.
	awaitsKeep bool
}

// leave begins to stop the member.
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
		c.enter(HandingOver) // another stopping member has meanwhile transferred leadership to this one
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

// handOver transfers leadership if this member leads. Otherwise the cluster would have no leader for an election
// timeout after the stop.
func (c *core) handOver() {
	if c.mustHandOver() {
		c.run(HandOver, 2*c.cfg.Election)
	} else {
		c.endHandOver()
	}
}

// endHandOver continues the stop after the leadership transfer. It sends GOAWAY, and serves the clients until they have
// moved to other members. A member that has failed or was removed cannot serve them, and closes their connections
// without that wait.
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

// briefWait returns how long a cluster's only voter waits for its clients to leave. goAwayMax still limits the wait.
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
