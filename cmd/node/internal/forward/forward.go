// Package forward runs a call on whichever member leads, retrying across failures and leader changes. It is for calls
// that are safe to repeat.
package forward

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor"
)

const (
	// retryPause separates two attempts on the same leader. It is etcd's value.
	retryPause = 50 * time.Millisecond
	// warningPeriod is the least time between two log lines about calls that timed out.
	warningPeriod = 5 * time.Second
)

// Config configures a Forwarder. All fields but Detached and Log are required.
type Config struct {
	Status     func() *proto.RaftStatus
	Membership func() *proto.Membership
	// WhileLeader is raftactor.Client.WhileLeader.
	WhileLeader func(context.Context, proto.MemberID) (context.Context, context.CancelFunc)
	// Detached reports that the member has left raft, so that Status no longer follows the leader.
	Detached func() bool
	// Timeout limits a call with all its attempts.
	Timeout time.Duration
	// CallsMax is how many calls run at a time. Others wait in order, within Timeout.
	CallsMax int
	// Calls counts the calls in Do, whether they wait for a slot, in a batch or for the leader.
	Calls *atomic.Int64
	Log   zerolog.Logger
}

// Call is one call in its local and its remote form. Both run in the goroutine of Do.
type Call struct {
	// Local runs while this member leads. Its result is final unless it is NotLeader.
	Local     func(ctx context.Context) error
	NotLeader error
	// Remote asks the leader at one of its peer URLs. Every error leads to another attempt.
	Remote func(ctx context.Context, peerURL string) error
}

// Forwarder runs calls on the leader. It is safe for concurrent use.
type Forwarder struct {
	cfg   Config
	slots chan struct{}
	// firstURL is the position of the peer URL that answered last, so that an unreachable one does not delay every call.
	firstURL atomic.Int64
	// guess is the position of the member that answered a detached one last.
	guess atomic.Int64
	// warnings is separate from the logger, whose own sampler implements the log level.
	warnings zerolog.BurstSampler
}

// New returns a Forwarder. It runs no goroutine between calls.
func New(cfg Config) *Forwarder {
	return &Forwarder{cfg: cfg, slots: make(chan struct{}, cfg.CallsMax),
		warnings: zerolog.BurstSampler{Burst: 1, Period: warningPeriod}}
}

// Do repeats a call until a leader has answered. After the timeout it returns raftactor.ErrNoLeader if no leader is
// known and raftactor.ErrTimeout otherwise. If ctx ends first, it returns its cause.
func (f *Forwarder) Do(ctx context.Context, call Call) error {
	f.cfg.Calls.Add(1)
	defer f.cfg.Calls.Add(-1)
	limited, cancel := context.WithTimeoutCause(ctx, f.cfg.Timeout, raftactor.ErrTimeout)
	defer cancel()
	select {
	case f.slots <- struct{}{}:
		defer func() { <-f.slots }()
	case <-limited.Done():
	}
	var err error
	for limited.Err() == nil {
		var done bool
		if done, err = f.attempt(limited, call); done {
			return err
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	leader := f.cfg.Status().Leader
	if leader == 0 {
		return raftactor.ErrNoLeader
	}
	if f.warnings.Sample(zerolog.WarnLevel) {
		f.cfg.Log.Warn().Err(err).Stringer("leader", leader).Str("leader-name", f.cfg.Membership().NameOf(leader)).
			Msg("a request forwarded to the leader timed out")
	}
	return raftactor.ErrTimeout
}

// attempt tries the current leader once and pauses after a failure. A leader change ends a remote call or a pause.
func (f *Forwarder) attempt(ctx context.Context, call Call) (done bool, err error) {
	status := f.cfg.Status()
	sameLeader, cancel := f.cfg.WhileLeader(ctx, status.Leader)
	defer cancel()
	switch {
	case f.cfg.Detached != nil && f.cfg.Detached():
		err = f.askEach(ctx, status.Member, call)
		done = err == nil
	case status.IsLeader():
		err = call.Local(ctx)
		done = !errors.Is(err, call.NotLeader)
	default:
		err = f.remote(sameLeader, status.Leader, call)
		done = err == nil
	}
	if !done {
		_ = actors.Pause(sameLeader, retryPause)
	}
	return done, err
}

// askEach tries the other members until one answers, which only the leader does. Each gets its part of the timeout.
func (f *Forwarder) askEach(ctx context.Context, self proto.MemberID, call Call) error {
	members := f.cfg.Membership().Members
	first := int(f.guess.Load())
	for i := range members {
		at := (first + i) % len(members)
		if members[at].ID == self {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, f.cfg.Timeout/time.Duration(len(members)))
		err := f.remote(limited, members[at].ID, call)
		cancel()
		if err == nil {
			f.guess.Store(int64(at))
			return nil
		}
	}
	return raftactor.ErrNoLeader
}

func (f *Forwarder) remote(ctx context.Context, leader proto.MemberID, call Call) error {
	err := raftactor.ErrNoLeader
	m := f.cfg.Membership()
	if m == nil || m.Member(leader) == nil {
		return err
	}
	urls, first := m.Member(leader).PeerURLs, int(f.firstURL.Load())
	for i := 0; i < len(urls) && ctx.Err() == nil; i++ {
		at := (first + i) % len(urls)
		if err = call.Remote(ctx, urls[at]); err == nil {
			f.firstURL.Store(int64(at))
			break
		}
	}
	return err
}
