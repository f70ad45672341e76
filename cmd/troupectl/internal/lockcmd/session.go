package lockcmd

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/leasecmd"
)

var (
	errEnded      = errors.New("its lease has ended, or its key was deleted; run the command again to wait for a new turn")
	errNotRenewed = errors.New(`its lease was not renewed in time; name all voters in --endpoints, raise --ttl, or run ` +
		`"troupectl doctor"`)
)

// term is the period in which a lease is certain not to expire. It has nothing to do with a raft term. The period
// begins when the last successful grant or renewal was sent, because the leader restarts the lease's timer later than
// that. It cannot begin when the response arrives, because a response may be delayed by any amount.
//
// For example, with a TTL of 10 s, the next renewal begins after 2 s. If no renewal has succeeded after 7.5 s, the
// holder gives up and its command gets SIGTERM. SIGKILL follows at 9 s, which leaves 1 s for the processes to exit.
type term struct {
	sent time.Time
	ttl  time.Duration
}

func (t term) renewAt() time.Time  { return t.sent.Add(t.ttl / 5) }
func (t term) giveUpAt() time.Time { return t.sent.Add(t.ttl - t.ttl/4) }
func (t term) killAt() time.Time   { return t.sent.Add(t.ttl - t.ttl/10) }

// session is a lease that is being renewed in the background, for one contender's key.
type session struct {
	store
	lease clientv3.LeaseID
	term  atomic.Pointer[term]
	// renewed receives a value after a renewal has changed term.
	renewed chan struct{}
	// alive is canceled once the lease or the key can no longer be relied on, with the reason as its cause. A signal to
	// troupectl does not cancel it, because a command that is shutting down still needs its lock.
	alive context.Context
	lose  context.CancelCauseFunc
}

func openSession(ctx context.Context, st store, seconds int64) (*session, error) {
	limited, cancel := st.env.Timeout(ctx)
	defer cancel()
	granted, err := st.client.Grant(limited, seconds)
	if err != nil {
		return nil, st.env.ExplainNoResponse(ctx, err)
	}
	s := &session{store: st, lease: granted.ID, renewed: make(chan struct{}, 1)}
	renewer := &leasecmd.Renewer{Client: st.client, ID: granted.ID}
	// Renew the lease at once, and count its TTL from when that renewal was sent. The grant may have waited for a raft
	// election, so a TTL that counted from the sending of the grant could already be over.
	if err := s.renew(limited, renewer); err != nil {
		return nil, st.env.ExplainNoResponse(ctx, err)
	}
	s.alive, s.lose = context.WithCancelCause(context.WithoutCancel(ctx))
	go func() { s.lose(s.keepAlive(renewer)) }()
	return s, nil
}

func (s *session) renew(ctx context.Context, renewer *leasecmd.Renewer) error {
	r, sent, err := renewer.Renew(ctx)
	if err != nil {
		return err
	}
	s.term.Store(&term{sent, time.Duration(r.TTL) * time.Second})
	select {
	case s.renewed <- struct{}{}:
	default:
	}
	return nil
}

func (s *session) keepAlive(renewer *leasecmd.Renewer) error {
	for actors.Pause(s.alive, time.Until(s.term.Load().renewAt())) == nil {
		limited, cancel := context.WithDeadline(s.alive, s.term.Load().giveUpAt())
		err := s.renew(limited, renewer)
		cancel()
		switch {
		case errors.Is(err, rpctypes.ErrLeaseNotFound):
			return errEnded
		case errors.Is(err, context.DeadlineExceeded):
			return errNotRenewed
		case err != nil:
			return err
		}
	}
	return nil
}

// lost returns the reason why the session's key can no longer be relied on, or nil. It also checks the clock itself,
// because after a pause of this process, keepAlive may not yet have noticed that the time is up.
func (s *session) lost() error {
	if time.Now().After(s.term.Load().giveUpAt()) {
		s.lose(errNotRenewed)
	}
	if s.alive.Err() == nil {
		return nil
	}
	return fmt.Errorf("lost the claim to %q: %w", s.name, context.Cause(s.alive))
}

// close ends the session by revoking its lease. Deleting the key would not be enough, because a put of the key may
// still be in flight. With the lease revoked, that put fails.
func (s *session) close() error {
	s.lose(nil)
	ctx, cancel := s.env.Timeout(context.Background())
	defer cancel()
	ctx, cancelSooner := context.WithDeadline(ctx, s.term.Load().killAt())
	defer cancelSooner()
	if _, err := s.client.Revoke(ctx, s.lease); err != nil && !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		return fmt.Errorf("%q may stay taken until lease %x expires: %w", s.name, s.lease, err)
	}
	return nil
}
