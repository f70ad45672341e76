package clustersim

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor"
)

const (
	// abandonedDropped is checked wherever faults of every kind are mixed.
	abandonedDropped invariant = "a write that has not left its member when its caller leaves is never applied"

	abandonedSent mutation = "transport does not ask the callers"
)

// leavingCaller is a client that may give up on a write.
type leavingCaller struct {
	left bool
	// sent says that a copy of the write has been on the network.
	sent bool
	// held says that the write was certainly still in its member when the caller left.
	held bool
}

func (c *leavingCaller) Err() error {
	if c.left {
		return context.Canceled
	}
	return nil
}

// proposeAndMaybeLeave proposes for a client that sometimes gives up, and then writes the key again through any member.
// The checkers still get the answer.
func (p *process) proposeAndMaybeLeave(r *pb.InternalRaftRequest, response actors.Reply[*proto.Result]) error {
	w := p.w
	if !w.chaotic() || w.forming != nil || w.backups != nil || len(w.initialMembers) == 1 || !w.oneIn(4) {
		return p.troupe.Raft.ProposeTo(r, response)
	}
	caller, term := new(leavingCaller), p.troupe.Raft.Status().Term
	if err := p.troupe.Raft.ProposeFor(caller, r, response); err != nil {
		return err
	}
	p.proposals.callers[r.GetHeader().GetID()] = caller
	if w.oneIn(8) {
		caller.left, caller.held = true, true
		w.count["caller leaves a write in raft's mailbox"]++
		return nil
	}
	w.spawn(nil, func() {
		w.sleep(w.upTo(w.upTo(2 * w.cfg.Election)))
		caller.left = true
		caller.held = !caller.sent && p.proposals.ledIn < term
		if caller.held {
			w.count["caller leaves a write that its member holds"]++
		}
		if w.faulty && w.failovers != nil && r.Put != nil && w.applied[idOf(r)] == nil {
			again := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: r.Put.Key, Value: w.uniqueValue()}}
			w.writeRegisters(w.anyProcess(), "root", again)
		}
	})
	return nil
}

// Forward implements raftactor.Transport. Only a proposal that is delayed can lose its caller here.
func (p *process) Forward(proposal raftactor.ForwardedProposal) {
	p.proposals.forwarding = proposal.Callers
	p.Send([]*raftpb.Message{proposal.Message})
}

// withoutAbandoned is what a transport does before it writes a proposal. It returns nil if nothing is left.
func (p *process) withoutAbandoned(proposal raftactor.ForwardedProposal, unsent bool) *raftpb.Message {
	wanted, abandoned := proposal.Split()
	if abandoned == nil || p.w.bug == abandonedSent {
		return proposal.Message
	}
	p.w.count["abandoned write left out by the transport"]++
	if unsent {
		p.troupe.Raft.ReportUndelivered(abandoned)
	}
	return wanted.Message
}

// checkTransmitted runs when a message enters the network. An unmarked write may come back to be relayed.
func (p *process) checkTransmitted(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgProp {
		return
	}
	for _, e := range m.GetEntries() {
		caller := p.proposals.callers[uint64(raftactor.RequestIDOf(e))]
		if caller == nil {
			continue
		}
		if caller.left && (!caller.sent || m.GetTerm() != 0) {
			p.w.fail(abandonedDropped, "%s sends request %x, whose caller has left", p.Name, raftactor.RequestIDOf(e))
		}
		caller.sent = true
	}
}

// checkNotAbandoned runs when a member applies a request.
func (p *process) checkNotAbandoned(c *proto.Command) {
	if caller := p.proposals.callers[c.Request.GetHeader().GetID()]; caller != nil && caller.held {
		p.w.fail(abandonedDropped, "%s applies %v as entry %d", p.Name, c.Request, c.Index)
	}
}
