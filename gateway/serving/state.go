package serving

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/actors"
	"troupe/proto"
)

// livenessService is the service name for which the gRPC health service reports SERVING as long as the process
// responds.
const livenessService = "liveness"

// Raft is the part of the raft client that a State uses.
type Raft interface {
	ReadIndex(ctx context.Context) (proto.Index, error)
	Status() *proto.RaftStatus
}

// Config configures a State.
type Config struct {
	Raft Raft
	// WhileLeader is raftactor.Client.WhileLeader, and WaitApplied is storeactor.Client.WaitApplied.
	WhileLeader                     func(context.Context, proto.MemberID) (context.Context, context.CancelFunc)
	WaitApplied                     func(context.Context, proto.Index) error
	ElectionTimeout, RequestTimeout time.Duration
	// OthersMayHaveQuorum is raftactor.Client.OthersMayHaveQuorum. If it is nil, AwaitQuorum never redirects a write to
	// another member.
	OthersMayHaveQuorum func() bool
	// DatabaseFull, unless nil, reports whether the database's disk is full.
	DatabaseFull func() bool
	// PeerBlocker returns the reason why this member cannot work with a peer that is running, or "". It may be nil.
	PeerBlocker func() string
	// AwaitedPeer returns a message that names a voter that has not connected to this member since this member started, or
	// "". It may be nil.
	AwaitedPeer func() string
	// Clock is used for the early timeout of ReadIndex while the quorum is lost. nil means real time.
	Clock actors.Clock
}

// Readiness is the member actor's decision on whether and how the member serves clients.
type Readiness struct {
	// Ready and Stopping never become false again.
	Ready, Stopping bool
	// Leaderless is set if the member has found no leader during its start. Alone is set if the member serves local calls,
	// which need no other member, until it is ready.
	Leaderless, Alone bool
	// Each of QuorumLost, Behind and CatchingUp makes the member Degraded. CatchingUp is set after the member has regained
	// the quorum, until it has caught up.
	QuorumLost, Behind, CatchingUp bool
	// LeaderLost is set once the quorum has been lost for so long that the streams that require a leader are ended.
	LeaderLost bool
	// Hidden is set if the member is a learner that clients should not choose yet.
	Hidden bool
	// Detached is set if the member's files are no longer at their path. Behind and QuorumLost are then set too.
	Detached bool
	// Damaged is set if the member's database is corrupt or cannot be read. The member then treats its clients as it does
	// when Detached is set.
	Damaged bool
}

// DamagedAdvice is the message for the operator of a member whose database has become unusable while it was running.
const DamagedAdvice = "this member cannot use its database, so it serves no clients. It keeps voting, and exits once " +
	"the other members have a quorum without it: do not stop it before that. If there are only two " +
	"voters, remove it from the cluster"

// DetachedAdvice is the message for the operator of a member whose files are no longer at their path.
const DetachedAdvice = "this member's files are no longer at their path, so it accepts no writes. It may hold the " +
	"only copy of the data: run `troupectl snapshot save FILE --stale` against it before you stop it"

// Degraded reports whether clients are better off with another member.
func (r Readiness) Degraded() bool { return r.QuorumLost || r.Behind || r.CatchingUp }

// State holds the member's current Readiness, and lets calls wait for changes of it. It is safe for concurrent use. Its
// exported fields must not be reassigned.
type State struct {
	// Health is the gRPC health service.
	Health *health.Server
	// AwaitingReady and AwaitingQuorum count the calls that are held until the member is ready, or has a quorum.
	AwaitingReady, AwaitingQuorum atomic.Int64
	// Lifetime is canceled by Drain. It is a context so that a stream can react to it without a goroutine of its own.
	Lifetime context.Context
	Drain    context.CancelFunc
	// StreamLifetime is canceled by EndStreams or Drain. It ends the calls that never finish by themselves.
	StreamLifetime context.Context
	EndStreams     context.CancelFunc
	// Started is closed when the member is ready, drains or finds no leader.
	Started chan struct{}
	// Clients is updated by the handlers.
	Clients *Clients

	cfg       Config
	streams   sync.Map // a set whose keys are of type *quorumStream
	ready     chan struct{}
	release   func() // closes Started
	published atomic.Pointer[publication]

	mu          sync.Mutex // serializes update and Shed
	defragments int64
}

// publication is an immutable Readiness, together with the channel and the context on which calls wait for a change.
type publication struct {
	Readiness
	// outage counts the changes of Ready, QuorumLost and Behind.
	outage uint64
	// replaced is closed when a newer publication replaces this one.
	replaced chan struct{}
	// keepingUp is canceled by fallBehind when the member falls behind. Successive publications share the same context,
	// and a new context is made only when the member has recovered.
	keepingUp  context.Context
	fallBehind context.CancelCauseFunc
}

// New returns the state of a starting member.
func New(cfg Config) *State {
	s := &State{cfg: cfg, Health: health.NewServer(), Started: make(chan struct{}), ready: make(chan struct{}),
		Clients: new(Clients)}
	s.release = sync.OnceFunc(func() { close(s.Started) })
	lifetime, end := context.WithCancel(context.Background())
	s.Lifetime, s.Drain = lifetime, func() {
		end()
		s.release()
		s.update(func(*Readiness) {}) // wakes the calls that wait
	}
	s.StreamLifetime, s.EndStreams = context.WithCancel(s.Lifetime)
	first := &publication{replaced: make(chan struct{})}
	first.keepingUp, first.fallBehind = context.WithCancelCause(context.Background())
	s.published.Store(first)
	s.Health.SetServingStatus(livenessService, healthpb.HealthCheckResponse_SERVING)
	s.Health.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	return s
}

// Publish replaces the member's Readiness, and wakes the calls that wait for a change. Only the member actor calls it.
func (s *State) Publish(r Readiness) { s.update(func(now *Readiness) { *now = r }) }

// update applies change to a copy of the current Readiness and publishes the result. It also updates the health
// service, and wakes or ends the calls that the change affects.
func (s *State) update(change func(*Readiness)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.published.Load()
	now := *was
	change(&now.Readiness)
	now.Ready, now.Stopping = now.Ready || was.Ready, now.Stopping || was.Stopping
	now.replaced = make(chan struct{})
	if now.Ready != was.Ready || now.QuorumLost != was.QuorumLost || now.Behind != was.Behind {
		now.outage++
	}
	if was.Behind && !now.Behind {
		now.keepingUp, now.fallBehind = context.WithCancelCause(context.Background())
	}
	s.published.Store(&now)
	status := healthpb.HealthCheckResponse_NOT_SERVING
	if s.Healthy() && !now.Hidden && s.defragments == 0 {
		status = healthpb.HealthCheckResponse_SERVING
	}
	// Set the status before any stream ends, so that clients that check health reconnect to another member.
	s.Health.SetServingStatus("", status)
	if now.Behind {
		now.fallBehind(ErrTryElsewhere)
	}
	if now.Ready && !was.Ready {
		close(s.ready)
	}
	if now.Ready || now.Leaderless {
		s.release()
	}
	close(was.replaced)
}

// Ready reports whether the member has caught up with the cluster after its start. It never becomes false again.
func (s *State) Ready() bool { return s.published.Load().Ready }

// Hidden reports whether the member is a learner that clients should not choose yet.
func (s *State) Hidden() bool { return s.published.Load().Hidden }

// Detached reports whether the member's files are no longer at their path.
func (s *State) Detached() bool { return s.published.Load().Detached }

// Damaged reports whether the member only votes, because it cannot use its database.
func (s *State) Damaged() bool { return s.published.Load().Damaged }

// SetStopping makes Health report NOT_SERVING permanently.
func (s *State) SetStopping() { s.update(func(r *Readiness) { r.Stopping = true }) }

// Stopping reports whether SetStopping was called.
func (s *State) Stopping() bool { return s.published.Load().Stopping }

// Draining reports whether Drain was called.
func (s *State) Draining() bool { return s.Lifetime.Err() != nil }

// AddDefragments adds change to the number of running defragmentations, and returns the new number. Health reports
// NOT_SERVING while that number is above 0.
func (s *State) AddDefragments(change int64) (running int64) {
	s.update(func(*Readiness) {
		s.defragments += change
		running = s.defragments
	})
	return running
}
