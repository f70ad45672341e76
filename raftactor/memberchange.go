package raftactor

import (
	"context"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/raftcore"
	"troupe/raftactor/internal/rafterr"
)

// MemberVerb says what a change does to a member.
type MemberVerb int

// The changes, with what they need of the member.
const (
	// AddMember adds a member, all of it, as a learner if it says so.
	AddMember MemberVerb = iota
	// RemoveMember removes the member with an id, which can never come back.
	RemoveMember
	// UpdateMember replaces the peer URLs of the member with an id.
	UpdateMember
	// PromoteMember gives the learner with an id a vote. Only the leader can tell whether it has caught up.
	PromoteMember
)

// ChangeMembers changes the membership through the log and gives the one right after it. It answers when raft may be
// given the next change. Beside the errors of Propose: ErrNotEnoughStarted, ErrUnhealthy, ErrLearnerNotReady, and for
// promotions ErrNotLeader and ErrNoLeader, after which nothing was proposed; ErrMemberExists, ErrMemberNotFound,
// ErrMemberRemoved, ErrPeerURLExists, ErrMemberNotLearner and ErrTooManyLearners, most of them found at apply.
func (c *Client) ChangeMembers(ctx context.Context, verb MemberVerb, m proto.Member) (*proto.Membership, error) {
	result, err := c.changeMembers(ctx, verb, m)
	if verb == PromoteMember {
		c.metrics.promoted(err)
	}
	return result, err
}

func (c *Client) changeMembers(ctx context.Context, verb MemberVerb, m proto.Member) (*proto.Membership, error) {
	reply := actors.NewReply[*proto.Result]()
	if err := c.proposeChange(ctx, 0, nil, verb, m, reply); err != nil {
		return nil, err
	}
	result, err := reply.Wait(ctx)
	if err != nil {
		return nil, rafterr.FromRuntime(err)
	}
	return result.Membership, nil
}

// ChangeMembersTo is ChangeMembers for actors: it never waits. The result is sent to answer unless ChangeMembersTo
// itself returns an error.
func (c *Client) ChangeMembersTo(verb MemberVerb, m proto.Member, answer actors.Reply[*proto.Result]) error {
	return c.proposeChange(nil, 0, nil, verb, m, answer)
}

// ChangeMembersOn is ChangeMembers for a decision that a leader has made in a term, on a membership that the store has
// published. It is never forwarded, and fails if either has changed, or if it removes a member that still answers.
func (c *Client) ChangeMembersOn(ctx context.Context, term proto.Term, basis *proto.Membership, verb MemberVerb,
	m proto.Member) error {
	if term == 0 {
		return ErrNotLeader
	}
	reply := actors.NewReply[*proto.Result]()
	if err := c.proposeChange(ctx, term, basis, verb, m, reply); err != nil {
		return err
	}
	_, err := c.ref.Await(ctx, reply)
	return rafterr.FromRuntime(err)
}

func (c *Client) proposeChange(caller Caller, term proto.Term, basis *proto.Membership, verb MemberVerb,
	m proto.Member, answer actors.Reply[*proto.Result]) error {
	id, ch := c.ids.Next(), raftcore.MemberChange{ID: m.ID, DecidedOn: basis}
	var member []byte
	switch verb {
	case AddMember:
		ch.Kind, member = raftpb.ConfChangeAddNode, membership.EncodeMember(&m)
		if m.IsLearner {
			ch.Kind = raftpb.ConfChangeAddLearnerNode
		}
	case RemoveMember:
		ch.Kind = raftpb.ConfChangeRemoveNode
	case UpdateMember:
		ch.Kind, member = raftpb.ConfChangeUpdateNode, membership.EncodeMember(&proto.Member{ID: m.ID, PeerURLs: m.PeerURLs})
	case PromoteMember:
		ch.Kind, ch.Promotes, member = raftpb.ConfChangeAddNode, true, membership.EncodePromotion(m.ID)
	}
	p := ch.Proposal(id, member, answer)
	p.Caller = caller
	if p.Term = term; len(p.Entry.GetData()) > c.requestBytesMax {
		return ErrRequestTooLarge
	}
	return rafterr.FromRuntime(c.ref.Tell(actors.Normal, p))
}

// CountRefusedPromotion adds a promotion that the caller refused to the metrics of those that ChangeMembers refuses.
func (c *Client) CountRefusedPromotion(reason error) { c.metrics.promoted(reason) }

// MoveLeader hands leadership over to a voter and waits until it leads. ErrNotLeader, ErrBadTransferee: nothing was
// begun; ErrTransferTimeout: it has not come to lead within the request timeout.
func (c *Client) MoveLeader(ctx context.Context, to proto.MemberID) error {
	if ctx.Err() != nil {
		return context.Cause(ctx) // the caller may have moved leadership elsewhere since
	}
	return c.transfer(ctx, actors.Normal, &raftcore.Transfer{To: to})
}

// MoveLeaderTo is MoveLeader for actors: it never waits. The outcome is sent to answer unless MoveLeaderTo itself
// returns an error.
func (c *Client) MoveLeaderTo(to proto.MemberID, answer actors.Reply[struct{}]) error {
	return rafterr.FromRuntime(c.ref.Tell(actors.Normal, &raftcore.Transfer{To: to, Answer: answer}))
}

// StepDown hands leadership to the best live voter, and waits until another member leads. Its
// errors are MoveLeader's; ErrBadTransferee means that there is no such voter.
func (c *Client) StepDown(ctx context.Context) error {
	return c.transfer(ctx, actors.Control, &raftcore.Transfer{ToSuccessor: true})
}

func (c *Client) transfer(ctx context.Context, lane actors.Lane, m *raftcore.Transfer) error {
	reply := actors.NewReply[struct{}]()
	m.Answer = reply
	if err := c.ref.Tell(lane, m); err != nil {
		return rafterr.FromRuntime(err)
	}
	_, err := c.ref.Await(ctx, reply)
	return rafterr.FromRuntime(err)
}
