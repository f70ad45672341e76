package raftactor

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/forwarding"
	"troupe/raftactor/internal/rafterr"
)

// Caller represents whoever waits for a write. Any context.Context is a Caller. Once its Err is not nil, a write that
// has not left this member yet is dropped, and fails with ErrNeverProposed.
type Caller = forwarding.Caller

// ForwardedProposal is a forwarded proposal with the callers of its entries.
type ForwardedProposal = forwarding.Proposal

type outcomeKey struct{}

// WithOutcome returns a context that ends with ctx. A proposal under the returned context keeps waiting for raft's
// response after the context has ended. The response is ErrNeverProposed if the write was dropped before it left this
// member. Otherwise it is the same as if the context had not ended.
func WithOutcome(ctx context.Context) context.Context {
	return context.WithValue(ctx, outcomeKey{}, outcomeKey{})
}

// ProposeFor is like ProposeTo, but for a caller that may stop waiting. response gets the outcome even after the caller
// has left.
func (c *Client) ProposeFor(caller Caller, r *etcdserverpb.InternalRaftRequest,
	response actors.Reply[*proto.Result]) error {
	p, err := c.prepare(r, nil)
	if err != nil {
		return err
	}
	p.message.Answer, p.message.Caller = response, caller
	if err := c.ref.Whisper(actors.Normal, &p.message); err != nil {
		c.metrics.failed.Inc()
		return rafterr.FromRuntime(err)
	}
	return nil
}

// afterLeaving returns the result of a proposal whose context has ended with cause. Under WithOutcome, it first waits
// for raft's response.
func (c *Client) afterLeaving(ctx context.Context, p *proposal, reply actors.Reply[*proto.Result], cause error) (
	*proto.Result, Progress, error) {
	if ctx.Value(outcomeKey{}) != nil {
		result, err := c.ref.Await(context.WithoutCancel(ctx), reply)
		if errors.Is(err, ErrNeverProposed) {
			c.metrics.failed.Inc()
		}
		return result, Progress{proposal: p}, rafterr.FromRuntime(err)
	}
	c.metrics.failed.Inc()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		cause = ErrTimeout // as after the member's own timeout, the write may still be applied
	}
	return nil, Progress{Outcome: reply, proposal: p}, rafterr.FromRuntime(cause)
}

// send passes messages to the transport in order. It passes each MsgProp together with the callers of its entries.
func (a *raftActor) send(messages []*raftpb.Message) {
	if a.cfg.Peers == nil {
		return
	}
	next := 0
	for i, m := range messages {
		if m.GetType() == raftpb.MsgProp {
			a.cfg.Peers.Send(messages[next:i])
			a.cfg.Peers.Forward(a.core.ForwardedProposalOf(m))
			next = i + 1
		}
	}
	a.cfg.Peers.Send(messages[next:])
}
