package raftcore

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"troupe/proto"
	"troupe/raftactor/internal/placement"
)

// A member that has lost its state machine is *machineless* until it exits. It votes, appends and leads as before,
// so the loss costs no quorum. These rules differ:
//
//   - Entries and snapshots count as applied once apply has taken the membership from them. Nothing is published any
//     more, so the member has no leader's duties and answers no read.
//   - It makes no snapshot. Its WAL is the only source for followers, so all of it is kept and sent without a limit
//     (retention.go), from wherever it overlaps a follower's log (overlap.go).
//   - It hands leadership to a voter with a state machine as soon as one has caught up. Its heartbeat responses ask
//     other leaders not to choose it.
//   - If its WAL cannot help a voter, and none with a state machine has caught up, another machineless one gets a turn.

type (
	// MachineLost says that the state machine will publish nothing more. Lane Control; never dropped.
	MachineLost struct{}

	// Skipped says that apply is done with everything up to Index, without a state machine. Sent by apply, lane Control,
	// after the conf changes of these entries; never dropped.
	Skipped struct{ Index proto.Index }

	// NoteMachineless logs that a machineless leader hands over to a member or, if Stranded, cannot bring it up to date.
	NoteMachineless struct {
		Member   proto.MemberID
		Stranded bool
	}
)

func (*MachineLost) raftMessage() {}
func (*Skipped) raftMessage()     {}
func (NoteMachineless) effect()   {}

// relay is a machineless leader's search for a successor. It lasts one term.
type relay struct {
	term proto.Term
	// tried is the last voter that was asked to take over, and nextAt the earliest tick for another attempt.
	tried  proto.MemberID
	nextAt int
	// stranded has the tick since which the WAL is known not to reach a follower.
	stranded map[proto.MemberID]int
}

// How well a voter would do as the successor of a machineless leader.
const (
	unfit = iota
	fitForItsWAL
	fitWithBadDisk
	fit
)

// onMachineLost has apply account for the work that the store was given.
func (c *Core) onMachineLost() {
	if c.machineless {
		return
	}
	c.machineless = true
	c.publishedTerm = 0
	c.emit(HandOver{&ApplyWork{MachineLost: true}})
	c.retainLog()
}

// lacksMachine reports whether a follower has said that it is machineless.
func (c *Core) lacksMachine(id proto.MemberID) bool {
	return c.placer.reports[id].Kind == placement.Machineless
}

// fitToLead reports whether a follower has a sound disk and a state machine.
func (c *Core) fitToLead(id proto.MemberID) bool { return c.disk.sound[id] && !c.lacksMachine(id) }

// currentRelay returns the state of this term.
func (c *Core) currentRelay() *relay {
	if c.relay.term != c.term {
		c.relay = relay{term: c.term, tried: c.cfg.Member, stranded: map[proto.MemberID]int{}}
	}
	return &c.relay
}

// strand gives up on a follower that only a snapshot could help. Raft asks again after the pause of a failed snapshot.
func (c *Core) strand(id proto.MemberID) {
	r := c.currentRelay()
	if _, known := r.stranded[id]; !known {
		r.stranded[id] = c.now
		c.emit(NoteMachineless{Member: id, Stranded: true})
	}
	c.onSnapshotSent(id, false)
}

// passLeadershipOn runs in each turn. Proposals wait during a transfer, so one that has failed is followed by a pause.
func (c *Core) passLeadershipOn() {
	if !c.machineless || !c.leads() || c.node.BasicStatus().LeadTransferee != raft.None {
		return
	}
	r := c.currentRelay()
	if c.now < r.nextAt {
		return
	}
	if to := c.nextRelay(r); to != 0 {
		r.tried, r.nextAt = to, c.now+handOverRetryElections*c.cfg.ElectionTicks
		c.emit(NoteMachineless{Member: to})
		c.node.TransferLeader(uint64(to))
	}
}

// nextRelay returns the fittest voter, or 0. Equals take turns in the order of their IDs, so each WAL gets to lead.
func (c *Core) nextRelay(r *relay) proto.MemberID {
	fitness, needsOtherWAL := map[proto.MemberID]int{}, false
	var candidates []proto.MemberID
	c.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		id := proto.MemberID(raftID)
		if p.IsLearner || id == c.cfg.Member || !c.live(id) {
			return
		}
		if p.State == tracker.StateReplicate {
			delete(r.stranded, id)
		}
		if since, stranded := r.stranded[id]; stranded && c.now >= since+handOverRetryElections*c.cfg.ElectionTicks {
			needsOtherWAL = true
		}
		if fitness[id] = c.fitness(id, &p); fitness[id] != unfit {
			candidates = append(candidates, id)
		}
	})
	if len(candidates) == 0 {
		return 0
	}
	best := slices.MinFunc(candidates, func(a, b proto.MemberID) int {
		// The distance from the last attempt wraps around, and is greatest for the same voter.
		return cmp.Or(cmp.Compare(fitness[b], fitness[a]), cmp.Compare(a-r.tried-1, b-r.tried-1))
	})
	if fitness[best] == fitForItsWAL && !needsOtherWAL {
		return 0
	}
	return best
}

func (c *Core) fitness(id proto.MemberID, p *tracker.Progress) int {
	sound, reported := c.disk.sound[id]
	switch {
	case !reported || p.State != tracker.StateReplicate || p.Match < c.hard.GetCommit() && !c.keepsUp(p.Match):
		return unfit
	case c.lacksMachine(id):
		return fitForItsWAL
	case !sound:
		return fitWithBadDisk
	}
	return fit
}
