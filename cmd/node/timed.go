package node

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/gateway"
	"troupe/proto"
	"troupe/raftactor"
)

// timedRaft is raft for the proposals that the member makes itself. They are timed like those of clients.
type timedRaft struct {
	*raftactor.Client
	clock actors.Clock
	times *gateway.RequestTimes
}

// commit proposes a request and waits until it is applied.
func (r timedRaft) commit(ctx context.Context, request *pb.InternalRaftRequest) error {
	began := r.clock.Now()
	_, err := r.Propose(ctx, request)
	r.times.Proposed(request, r.clock.Now().Sub(began), err)
	return err
}

// ProposeInTerm is raftactor.Client's, timed.
func (r timedRaft) ProposeInTerm(t proto.Term, request *pb.InternalRaftRequest,
	answer actors.Reply[*proto.Result]) error {
	return r.Client.ProposeInTerm(t, request, r.timed(request, answer))
}

// timed gives a reply that ends the time of a proposal and passes the answer on.
func (r timedRaft) timed(request *pb.InternalRaftRequest, to actors.Reply[*proto.Result]) actors.Reply[*proto.Result] {
	began := r.clock.Now()
	return actors.ReplyTo(func(result *proto.Result, err error) {
		r.times.Proposed(request, r.clock.Now().Sub(began), err)
		if err != nil {
			to.Fail(err)
			return
		}
		to.Send(result)
	})
}
