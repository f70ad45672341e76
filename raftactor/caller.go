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

// Caller is whoever waits for a write. A context.Context is one. Once its Err is not nil, a write that has not left
// the member is dropped, and answered with ErrNeverProposed.
type Caller = forwarding.Caller

// ForwardedProposal is a forwarded proposal with the callers of its entries.
type ForwardedProposal = forwarding.Proposal

type outcomeKey struct{}

// WithOutcome returns a context that ends with ctx, and under which a proposal waits for raft's answer even then. That
// is ErrNeverProposed if the write was dropped, and otherwise what a caller that stayed would have got.
func WithOutcome(ctx context.Context) context.Context {
	return context.WithValue(ctx, outcomeKey{}, outcomeKey{})
}

// ProposeFor is ProposeTo on behalf of a caller that may leave. The answer comes also after it has left.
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

// afterLeaving ends the wait for a proposal whose context has ended with cause.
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
		cause = ErrTimeout // the outcome is as unknown as after the member's own timeout
	}
	return nil, Progress{Outcome: reply, proposal: p}, rafterr.FromRuntime(cause)
}

// send gives messages to the peers in their order, and proposals with their callers.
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
