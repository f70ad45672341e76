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

// livenessService is the name in the gRPC health service that is SERVING as long as the process answers.
const livenessService = "liveness"

// Raft is what a State needs of raft.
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
	// OthersMayHaveQuorum is raftactor.Client.OthersMayHaveQuorum. Without it no write is sent elsewhere for the quorum.
	OthersMayHaveQuorum func() bool
	// DatabaseFull, unless nil, reports whether the database's disk is full.
	DatabaseFull func() bool
	// PeerBlocker, unless nil, says why this member cannot work with a peer that is running, or returns "".
	PeerBlocker func() string
	// AwaitedPeer, unless nil, says which voter has yet to connect to this member after its start, or returns "".
	AwaitedPeer func() string
	// Clock times out a read round while the quorum is lost; nil means real time.
	Clock actors.Clock
}

// Readiness is what the member actor has decided.
type Readiness struct {
	// Ready and Stopping never become false again.
	Ready, Stopping bool
	// Leaderless says that the start has found no leader, and Alone that local calls are served until the member is ready.
	Leaderless, Alone bool
	// QuorumLost, Behind and CatchingUp degrade a member. It is catching up after it has regained the quorum.
	QuorumLost, Behind, CatchingUp bool
	// LeaderLost says that the quorum has been lost for so long that the streams which require a leader end.
	LeaderLost bool
	// Hidden says that the member is a learner that clients should not choose yet.
	Hidden bool
	// Detached says that the member's files are no longer at their path. It is then also behind, and has no quorum.
	Detached bool
	// Damaged says that the member's database is damaged or cannot be read. Its clients are then treated as if it were
	// detached.
	Damaged bool
}

// DamagedAdvice is what a member tells the operator that has lost its database while running.
const DamagedAdvice = "this member cannot use its database, so it serves no clients. It keeps voting, and exits once " +
	"the other members have a quorum without it: do not stop it before that. If there are only two " +
	"voters, remove it from the cluster"

// DetachedAdvice is what a detached member tells the operator.
const DetachedAdvice = "this member's files are no longer at their path, so it accepts no writes. It may hold the " +
	"only copy of the data: run `troupectl snapshot save FILE --stale` against it before you stop it"

// Degraded reports whether clients are better off with another member.
func (r Readiness) Degraded() bool { return r.QuorumLost || r.Behind || r.CatchingUp }

// State is safe for concurrent use. Its exported fields are read-only.
type State struct {
	// Health is the gRPC health service.
	Health *health.Server
	// AwaitingReady and AwaitingQuorum count the calls that are held until the member is ready, or has a quorum.
	AwaitingReady, AwaitingQuorum atomic.Int64
	// Lifetime ends with Drain. It is a context so that a stream can follow it without a goroutine.
	Lifetime context.Context
	Drain    context.CancelFunc
	// StreamLifetime ends with EndStreams or Drain. It bounds the calls that never finish by themselves.
	StreamLifetime context.Context
	EndStreams     context.CancelFunc
	// Started is closed when the member is ready, drains or finds no leader.
	Started chan struct{}
	// Clients is updated by the handlers.
	Clients *Clients

	cfg       Config
	streams   sync.Map // has a *quorumStream as each key
	ready     chan struct{}
	release   func() // closes Started
	published atomic.Pointer[publication]

	mu          sync.Mutex // orders the calls of update and Shed
	defragments int64
}

// publication is an immutable Readiness, with what calls wait on.
type publication struct {
	Readiness
	// outage counts the changes of Ready, QuorumLost and Behind.
	outage uint64
	// replaced is closed when the next publication is there.
	replaced chan struct{}
	// keepingUp ends, by fallBehind, when the member is behind. Later publications share it until the member recovers.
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

// Publish shows a new decision and wakes the calls that wait for it. Only the member actor calls it.
func (s *State) Publish(r Readiness) { s.update(func(now *Readiness) { *now = r }) }

// update publishes a changed Readiness and all that follows from it.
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
	s.Health.SetServingStatus("", status) // before streams end, so that clients that check health reconnect elsewhere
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

// Ready reports whether the member has caught up.
func (s *State) Ready() bool { return s.published.Load().Ready }

// Hidden reports whether the member is a learner that clients should not choose yet.
func (s *State) Hidden() bool { return s.published.Load().Hidden }

// Detached reports whether the member's files are no longer at their path.
func (s *State) Detached() bool { return s.published.Load().Detached }

// Damaged reports whether the member only votes, because it cannot use its database.
func (s *State) Damaged() bool { return s.published.Load().Damaged }

// SetStopping makes Health report NOT_SERVING for good.
func (s *State) SetStopping() { s.update(func(r *Readiness) { r.Stopping = true }) }

// Stopping reports whether SetStopping was called.
func (s *State) Stopping() bool { return s.published.Load().Stopping }

// Draining reports whether Drain was called.
func (s *State) Draining() bool { return s.Lifetime.Err() != nil }

// AddDefragments changes and returns the number of defragmentations during which Health reports NOT_SERVING.
func (s *State) AddDefragments(change int64) (running int64) {
	s.update(func(*Readiness) {
		s.defragments += change
		running = s.defragments
	})
	return running
}
