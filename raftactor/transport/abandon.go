package transport

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/forwarding"
)

// A proposal waits in its peer's mailbox while the connection is slow or missing. If its caller leaves meanwhile, it
// goes back to raft instead of to the peer. The callers are asked right before a stream or a request takes the bytes.

// Forward is Send for a MsgProp with its callers. It implements raftactor.Transport.
func (t *Transport) Forward(proposal forwarding.Proposal) {
	to := proto.MemberID(proposal.Message.GetTo())
	if p := t.peer(to); p == nil || !p.enqueue(outgoing(proposal)) {
		t.undelivered(proposal.Message)
		t.raft.ReportUnreachable(to)
	}
}

// withoutAbandoned returns to raft the entries whose callers have left. If that is all, the result has no message.
func (t *Transport) withoutAbandoned(p forwarding.Proposal) forwarding.Proposal {
	wanted, abandoned := p.Split()
	if abandoned != nil {
		t.undelivered(abandoned)
	}
	return wanted
}

// addWanted adds to a stream's buffer what is still wanted of a message.
func (s *sender) addWanted(w *streamWriter, p forwarding.Proposal) {
	if m := s.t.withoutAbandoned(p).Message; m != nil {
		w.add(m)
	}
}

// callerIndex finds the callers of entries again after the pipeline has joined their messages.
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
