package api

import (
	"context"
	"errors"

	"troupe/gateway/conn"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/serving"
)

// This file ends streams, and asks connections to reconnect, when this member redirects their clients to other members
// (see serving.State.Redirects).

// endWhenBehind ends a call with ErrTryElsewhere when this member falls behind the cluster, provided that the member
// redirects this call (see serving.State.Redirects).
func (s *Server) endWhenBehind(call context.Context, end context.CancelCauseFunc) (stop func() bool) {
	return s.cfg.State.RedirectWhenBehind(call, end)
}

// moveRenewals ends a LeaseKeepAlive stream when this member falls behind or loses its quorum, early enough for the
// client to renew at another member.
//
// It does so only for clients that are known to reopen the stream (see serving.Follows), and normally only if another
// member may be able to serve them (see serving.State.Redirects). Any other client keeps its stream even if the disk is
// full, because renewals need no disk space.
func (s *Server) moveRenewals(call context.Context, end context.CancelCauseFunc) (stop func()) {
	if !serving.Follows(call) {
		return func() {}
	}
	state := s.cfg.State
	redirect := state.IfRedirected(call, end)
	stopBehind := state.EndRenewalsWhenBehind(redirect)
	stopQuorum := state.EndWithoutQuorum(redirect)
	return func() {
		stopBehind()
		stopQuorum()
	}
}

// endWithoutLeader ends a stream that requires a leader once this member has been without a quorum for some time (see
// serving.State.LeaderLost). etcd ends such streams only while it knows no leader at all. So if raft still knows a
// leader, the stream is ended only if its client should be sent to another member (see serving.State.Redirects).
func (s *Server) endWithoutLeader(call context.Context, end context.CancelCauseFunc) (stop func()) {
	return s.cfg.State.EndWithoutLeader(func(cause error) {
		if s.cfg.Raft.Status().Leader == 0 || s.cfg.State.Redirects(call) {
			end(cause)
		}
	})
}

// releaseIfPinned is called with the status of each finished call, and asks a client to reconnect if its calls keep
// being refused by a member that cannot serve them. Behind a TCP load balancer, a client that is told to try another
// member would otherwise retry on the same connection forever.
//
// A member without a quorum cannot know whether reconnecting helps. Suppose m1 has no quorum because the hosts of m2
// and m3 have died. The balancer then has no ready member, and a client that left m1 would lose its serializable reads
// too. So on such a member, each successful call restarts the delay before the client is asked to reconnect. A failed
// Range or RangeStream does not count as a refusal either, because the client's next step may be a serializable read.
func (s *Server) releaseIfPinned(call context.Context, m *method, err error) {
	state := s.cfg.State
	if err == nil && state.InContact() {
		return
	}
	client := conn.Of(call)
	if client == nil || state.Stopping() { // a stopping member sends its own GOAWAY
		return
	}
	if err == nil {
		client.ForgetRefusals()
		return
	}
	refused := errors.Is(err, rpcerr.Status(rpcerr.ErrTryElsewhere)) && state.InContact()
	if state.CutOff() {
		refused = m.name != "Range" && m.name != "RangeStream"
	}
	if refused && state.Redirects(call) {
		client.Refused(state.Outage(), state.ReleaseAfter())
	}
}
