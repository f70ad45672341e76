package transport

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/forwarding"
)

// A forwarded proposal waits in the mailbox of the peer's actor while the connection is slow or missing. If the
// proposal's caller stops waiting meanwhile, the proposal is returned to raft instead of being sent. The callers are
// checked right before the bytes are handed to a stream or to a pipeline request.

// Forward is like Send, for a MsgProp together with the callers that wait for its entries. It implements
// raftactor.Transport.
func (t *Transport) Forward(proposal forwarding.Proposal) {
	to := proto.MemberID(proposal.Message.GetTo())
	if p := t.peer(to); p == nil || !p.enqueue(outgoing(proposal)) {
		t.undelivered(proposal.Message)
		t.raft.ReportUnreachable(to)
	}
}

// withoutAbandoned returns p without the entries whose callers have left, and hands those entries back to raft. If no
// entry remains, the result's Message is nil.
func (t *Transport) withoutAbandoned(p forwarding.Proposal) forwarding.Proposal {
	wanted, abandoned := p.Split()
	if abandoned != nil {
		t.undelivered(abandoned)
	}
	return wanted
}

// addWanted adds a message to a stream's buffer, without the entries whose callers have left.
func (s *sender) addWanted(w *streamWriter, p forwarding.Proposal) {
	if m := s.t.withoutAbandoned(p).Message; m != nil {
		w.add(m)
	}
}

// callerIndex maps each proposed entry to its caller, so that the callers can be found again after Condense has
// joined messages.
type callerIndex map[*raftpb.Entry]forwarding.Caller

func indexCallers(batch []outgoing) callerIndex {
	index := callerIndex{}
	for _, o := range batch {
		for i, caller := range o.Callers {
			index[o.Message.GetEntries()[i]] = caller
		}
	}
	return index
}

func (index callerIndex) proposalOf(m *raftpb.Message) forwarding.Proposal {
	p := forwarding.Proposal{Message: m}
	if m.GetType() == raftpb.MsgProp {
		for _, e := range m.GetEntries() {
			p.Callers = append(p.Callers, index[e])
		}
	}
	return p
}
