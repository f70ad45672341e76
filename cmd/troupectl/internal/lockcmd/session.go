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

// term is the time for which a lease is certain not to expire. It counts from when a successful grant or renewal was
// sent, because the leader restarts its timer later than that, whereas the answer may be delayed by any amount.
//
// With a TTL of 10 s, the next renewal begins after 2 s. If none has succeeded after 7.5 s, the holder gives up and its
// command gets SIGTERM. SIGKILL follows at 9 s, which leaves 1 s for the processes to go.
type term struct {
	sent time.Time
	ttl  time.Duration
}

func (t term) renewAt() time.Time  { return t.sent.Add(t.ttl / 5) }
func (t term) giveUpAt() time.Time { return t.sent.Add(t.ttl - t.ttl/4) }
func (t term) killAt() time.Time   { return t.sent.Add(t.ttl - t.ttl/10) }

// session is a lease that is being renewed.
type session struct {
	store
	lease clientv3.LeaseID
	term  atomic.Pointer[term]
	// renewed gets a value when term has changed.
	renewed chan struct{}
	// alive ends, with the reason as its cause, once the lease or its key cannot be relied on. It outlasts a signal,
	// because a command that is shutting down still needs its lock.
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
	// A grant that has waited for an election may have used up a term of its own.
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

// lost returns why the session's key cannot be relied on, or nil. After a pause of this process, the clock knows
// that before keepAlive does.
func (s *session) lost() error {
	if time.Now().After(s.term.Load().giveUpAt()) {
		s.lose(errNotRenewed)
	}
	if s.alive.Err() == nil {
		return nil
	}
	return fmt.Errorf("lost the claim to %q: %w", s.name, context.Cause(s.alive))
}

// close revokes the lease. Unlike a deletion of the key, that also defeats a write of it that is still under way.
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
