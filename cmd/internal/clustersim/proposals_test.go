package clustersim

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor"
)

// lostRepeated is checked in every run with more than one member.
const lostRepeated invariant = "a write that is lost with a leader is proposed again"

// proposalWatch is what the proposal checker has seen of one process, on the network and on the way to its store.
type proposalWatch struct {
	// forwardedIn is the term in which each request was last forwarded, and ledIn the last one in which the process led.
	forwardedIn map[uint64]proto.Term
	ledIn       proto.Term
	// appliedTerm is the term of the last entry that the store was given.
	appliedTerm proto.Term
	// offers counts the leaders' snapshots that the process is receiving.
	offers int
	// written are the keys that were put, in runs without a model of the log. Those write each key once.
	written map[string]bool
	// callers are those that may leave, by request ID. forwarding are those of the proposal that is being sent.
	callers    map[uint64]*leavingCaller
	forwarding []raftactor.Caller
}

func newProposalWatch() proposalWatch {
	return proposalWatch{forwardedIn: map[uint64]proto.Term{}, written: map[string]bool{},
		callers: map[uint64]*leavingCaller{}}
}

// applyObserver shows the proposal checker what raft hands to the store.
type applyObserver struct {
	p     *process
	store raftactor.Machine
}

func (p *process) observeApplies(store raftactor.Machine) raftactor.Machine {
	return applyObserver{p, store}
}

func (v applyObserver) Install(install *proto.Install) error {
	return v.store.Install(install)
}

func (v applyObserver) Apply(b *proto.Batch) error {
	seen := &v.p.proposals
	for i := range b.Commands {
		c := &b.Commands[i]
		seen.appliedTerm = c.Term
		v.p.checkNotAbandoned(c)
		if put := c.Request.GetPut(); put != nil && v.p.w.forming != nil {
			if seen.written[string(put.Key)] {
				v.p.w.fail(atMostOnce, "%s applies %v again as entry %d", v.p.Name, put, c.Index)
			}
			seen.written[string(put.Key)] = true
		}
	}
	return v.store.Apply(b)
}

func fromLeader(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgHeartbeat
}

// watchSent notes in which term a process proposes.
func (p *process) watchSent(m *raftpb.Message) {
	seen := &p.proposals
	if m.GetType() != raftpb.MsgProp {
		return
	}
	for _, e := range m.GetEntries() {
		id, term := uint64(raftactor.RequestIDOf(e)), p.troupe.Raft.Status().Term
		if before, repeated := seen.forwardedIn[id]; repeated && before < term {
			p.w.count["write forwarded again in a later term"]++
		}
		seen.forwardedIn[id] = term
	}
}

// checkTimeout runs when a write is answered. Its outcome may be unknown only if the member has no proof: no later term
// has been applied since its last attempt, a snapshot hides it, or an older version took part.
func (p *process) checkTimeout(r *pb.InternalRaftRequest, err error) {
	w, seen := p.w, &p.proposals
	if !errors.Is(err, raftactor.ErrTimeout) && !errors.Is(err, raftactor.ErrTimeoutLeaderFail) {
		return
	}
	forwardedIn := seen.forwardedIn[r.GetHeader().GetID()]
	attempt := max(forwardedIn, seen.ledIn)
	switch {
	case seen.offers > 0:
		w.countException(hiddenBySnapshot)
	case p.old || w.failovers != nil && w.failovers.oldTerms[forwardedIn]:
		w.countException(olderVersion)
	case attempt != 0 && attempt < seen.appliedTerm:
		w.fail(lostRepeated, "%s answered %q to %v of term %d, and has applied term %d", p.Name, err, r, attempt,
			seen.appliedTerm)
	}
}
