package clustersim

import (
	"cmp"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// reach is the number of living voters with which a member can exchange messages.
func (w *world) reach(p *process) (voters int) {
	for _, other := range w.processes() {
		if !other.dead && !w.isCut(p.ID, other.ID) && !w.isCut(other.ID, p.ID) {
			voters++
		}
	}
	return voters
}

// bestLeader reports whether a member is healthy, and no healthy one has more reach, or as much and a higher priority.
func (w *world) bestLeader(p *process) bool {
	well := func(p *process) bool { return !p.dead && p.fault == healthy }
	return well(p) && !slices.ContainsFunc(w.processes(), func(other *process) bool {
		return well(other) && cmp.Or(w.reach(other)-w.reach(p), w.priorities[other.ID-1]-w.priorities[p.ID-1]) > 0
	})
}

func (w *world) awaitPlacement() {
	if !w.eventually(settleMax, func() bool { return w.leader().leads() && w.bestLeader(w.leader()) }) {
		w.fail(leaderPlaced, "%s: %s leads and judges %+v; priorities %v%s", w.network.name, w.leader().Name,
			w.leader().troupe.Raft.Placement(), w.priorities, w.describe())
	}
}

func (w *world) checkLeaderStays(watch time.Duration) {
	r := w.network
	before := r.elections
	if w.sleep(watch); r.elections != before {
		w.fail(leaderPlaced, "%s: the best leader was replaced; priorities %v%s", r.name, w.priorities, w.describe())
	}
}

// checkTransfer judges the message with which a leader hands over.
func (p *process) checkTransfer(m *raftpb.Message) {
	w, r := p.w, p.w.network
	if m.GetType() != raftpb.MsgTimeoutNow || r == nil || !w.faulty {
		return
	}
	to, last := w.members[m.GetTo()-1].process, r.transferredAt
	r.transferredAt = w.now()
	placed := p.placementTransfers()
	if placed == p.placed {
		return
	}
	p.placed = placed
	if w.reach(to) > w.reach(p) {
		w.note("transfer for "+string(proto.ReasonReach), p.member)
	} else {
		w.note("transfer for "+string(proto.ReasonPriority), p.member)
	}
	switch {
	case last != 0 && w.now()-last < time.Minute:
		w.fail(transferRate, "%s: %s hands over %v after the last transfer", r.name, p.Name, w.now()-last)
	case !r.flaps && (w.bestLeader(p) || !w.bestLeader(to)):
		w.fail(leaderPlaced, "%s: %s hands over to %s; priorities %v", r.name, p.Name, to.Name, w.priorities)
	}
}

func (p *process) placementTransfers() (sum float64) {
	families, err := p.troupe.Registry.Gather()
	if err != nil {
		p.w.fail(noFailStop, "%s has no metrics: %v", p.Name, err)
	}
	for _, family := range families {
		if family.GetName() == "troupe_raft_placement_transfers_total" {
			for _, m := range family.GetMetric() {
				sum += m.GetCounter().GetValue()
			}
		}
	}
	return sum
}
