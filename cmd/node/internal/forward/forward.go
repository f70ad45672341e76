// Package forward runs a call on the current leader, whether that is the local member or a peer. It retries after
// failures and leader changes, so it is only for calls that are safe to repeat.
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
	// WhileLeader returns a context that ends when the given member stops being the leader. It is
	// raftactor.Client.WhileLeader.
	WhileLeader func(context.Context, proto.MemberID) (context.Context, context.CancelFunc)
	// Detached reports whether this member has left raft. In that case, the leader in Status is not updated any more.
	Detached func() bool
	// Timeout limits a call with all its attempts.
	Timeout time.Duration
	// CallsMax is how many calls may run concurrently. Further calls wait in order, and the wait counts toward Timeout.
	CallsMax int
	// Calls counts the calls that are inside Do, including those that wait for a free slot, in a batch or for a leader.
	Calls *atomic.Int64
	Log   zerolog.Logger
}

// Call holds two implementations of one operation: Local for when this member is the leader, and Remote for when a peer
// is. Both run in the goroutine that has called Do.
type Call struct {
	// Local runs if this member is the leader. Do retries only if Local returns the error NotLeader.
	Local     func(ctx context.Context) error
	NotLeader error
	// Remote sends the call to one of the leader's peer URLs. Do retries after every error.
	Remote func(ctx context.Context, peerURL string) error
}

// Forwarder runs calls on the leader. It is safe for concurrent use.
type Forwarder struct {
	cfg   Config
	slots chan struct{}
	// firstURL is the index of the leader's peer URL that last responded. Calls try it first, so that an unreachable URL
	// does not delay every call.
	firstURL atomic.Int64
	// guess is the index, in the member list, of the last member that responded in askEach. askEach tries it first.
	guess atomic.Int64
	// warnings limits the rate of warnings about timeouts. It cannot be attached to the logger, because the logger's one
	// sampler already implements the log level.
	warnings zerolog.BurstSampler
}

// New returns a Forwarder. It runs no goroutine between calls.
func New(cfg Config) *Forwarder {
	return &Forwarder{cfg: cfg, slots: make(chan struct{}, cfg.CallsMax),
		warnings: zerolog.BurstSampler{Burst: 1, Period: warningPeriod}}
}

// Do retries call until a leader has responded. When Config.Timeout has passed, Do returns raftactor.ErrNoLeader if no
// leader is known, and raftactor.ErrTimeout otherwise. If ctx ends first, Do returns context.Cause(ctx).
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

// attempt runs call once on the current leader, and pauses if the call must be retried. A change of leader interrupts
// both a remote call and the pause.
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

// askEach is for a member that has left raft, and so cannot know the leader. It sends call to the other members in turn
// until one succeeds, which only the leader can. Each member gets an equal share of the timeout.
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
