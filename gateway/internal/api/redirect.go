package api

import (
	"context"
	"errors"

	"troupe/gateway/conn"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/serving"
)

// This file applies serving.State.Redirects to streams and connections.

// endWhenBehind ends a call with ErrTryElsewhere if it is redirected while the member is behind.
func (s *Server) endWhenBehind(call context.Context, end context.CancelCauseFunc) (stop func() bool) {
	return s.cfg.State.RedirectWhenBehind(call, end)
}

// moveRenewals ends a keepalive stream in time for its client to renew elsewhere. A client that may not reopen the
// stream keeps it even on a full disk, because renewals need no space.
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

// endWithoutLeader ends a stream that requires a leader. etcd does that only while it knows none, so a leader that
// merely confirms nothing ends only redirected streams.
func (s *Server) endWithoutLeader(call context.Context, end context.CancelCauseFunc) (stop func()) {
	return s.cfg.State.EndWithoutLeader(func(cause error) {
		if s.cfg.Raft.Status().Leader == 0 || s.cfg.State.Redirects(call) {
			end(cause)
		}
	})
}

// releaseIfPinned takes the status of a call. Behind a TCP balancer, a client that is told to try elsewhere comes back
// on the same connection for ever. So a connection whose calls keep being redirected is asked to reconnect.
//
// A member without a quorum cannot know that this helps. If m1 hears nothing because the hosts of m2 and m3 have died,
// the balancer has no ready member, and a client that left m1 would lose its stale reads too. So there, each call that
// succeeds starts the wait again. A failed read does not count, because a stale one may be the client's next step.
func (s *Server) releaseIfPinned(call context.Context, m *method, err error) {
	state := s.cfg.State
	if err == nil && state.InContact() {
		return
	}
	client := conn.Of(call)
	if client == nil || state.Stopping() { // a stop sends its own GOAWAY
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
