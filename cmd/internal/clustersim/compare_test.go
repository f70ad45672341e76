package clustersim

import (
	"context"
	"slices"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// compareData is Simulation.Compare. The question and the answer take time, and either may fail.
func (p *process) compareData(ctx context.Context, to proto.Member, q peerapi.DataQuestion) (
	peerapi.DataResponse, error) {
	w := p.w
	if len(to.PeerURLs) == 0 {
		i := slices.IndexFunc(w.members, func(m *member) bool { return m.ID == to.ID })
		if i < 0 {
			return peerapi.DataResponse{}, errNoResponse
		}
		w.count["compared with an unlisted peer"]++
		to = w.members[i].Member
	}
	machine := w.machineAt(to.PeerURLs[0])
	cut := func() bool { return w.isCut(p.ID, machine.ID) || w.isCut(machine.ID, p.ID) }
	w.sleep(w.upTo(w.latency) + w.distance())
	p.await(func() bool { return !cut() || w.link(p.ID, machine.ID).refuses || ctx.Err() != nil })
	peer := w.listener(machine.ID)
	switch {
	case cut(), w.glitch(), peer == nil, p.troupe == nil, peer.troupe.Meta.Cluster != p.troupe.Meta.Cluster:
		return peerapi.DataResponse{}, errNoResponse
	case peer.old:
		return peerapi.DataResponse{}, peerapi.ErrCannotCompare
	}
	var response *peerapi.DataResponse
	w.spawn(peer, func() {
		a, err := peer.troupe.Compare.Describe(ctx, overTheWire(q))
		if err != nil || cut() {
			return
		}
		delay := w.upTo(w.latency) + w.distance()
		if w.glitch() {
			delay += w.upTo(3 * w.cfg.Election)
		}
		p.AfterFunc(delay, func() {
			w.logf("%s has asked %s: %+v, %+v", p.Name, peer.Name, q, a)
			response = new(overTheWire(a))
			p.wakeWaiters()
		})
	})
	p.await(func() bool { return response != nil || ctx.Err() != nil })
	if response == nil || response.ID != to.ID {
		return peerapi.DataResponse{}, errNoResponse
	}
	return *response, nil
}
