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
	// PeerObstacle, unless nil, says why this member cannot work with a peer that is running, or returns "".
	PeerObstacle func() string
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
}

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

	cfg               Config
	streams           quorumStreams
	ready, alone      chan struct{}
	release           func() // closes Started
	isReady, stopping atomic.Bool
	published         atomic.Pointer[publication]
	period            atomic.Pointer[period]
	defragments       atomic.Int64
	healthMu          sync.Mutex // makes the last update of Health the current one
}

// publication is a Readiness with a channel that is closed when the next one replaces it.
type publication struct {
	Readiness
	replaced chan struct{}
}

// New returns the state of a starting member.
func New(cfg Config) *State {
	s := &State{cfg: cfg, Health: health.NewServer(), Started: make(chan struct{}), ready: make(chan struct{}),
		alone: make(chan struct{}), Clients: new(Clients)}
	s.release = sync.OnceFunc(func() { close(s.Started) })
	lifetime, end := context.WithCancel(context.Background())
	s.Lifetime, s.Drain = lifetime, func() {
		end()
		s.release()
	}
	s.StreamLifetime, s.EndStreams = context.WithCancel(s.Lifetime)
	s.published.Store(&publication{replaced: make(chan struct{})})
	s.period.Store(newPeriod())
	s.Health.SetServingStatus(livenessService, healthpb.HealthCheckResponse_SERVING)
	s.refreshHealth()
	return s
}

// Publish shows a new decision and wakes the calls that wait for it. Only the member actor calls it.
func (s *State) Publish(r Readiness) {
	was := s.published.Load()
	if was.Behind && !r.Behind {
		s.period.Store(newPeriod())
	}
	s.published.Store(&publication{r, make(chan struct{})})
	if r.Stopping {
		s.stopping.Store(true)
	}
	s.refreshHealth() // before streams end, so that clients that check health reconnect elsewhere
	if r.Behind {
		s.period.Load().end(ErrTryElsewhere)
	}
	if r.Alone && !was.Alone {
		close(s.alone)
	}
	if r.Leaderless {
		s.release()
	}
	if r.Ready {
		s.SetReady()
	}
	close(was.replaced)
}

// SetReady releases the calls that wait in AwaitReady.
func (s *State) SetReady() {
	if !s.isReady.Swap(true) {
		s.refreshHealth()
		close(s.ready)
		s.release()
	}
}

// WhenReady returns a channel that SetReady closes.
func (s *State) WhenReady() <-chan struct{} { return s.ready }

// Ready reports whether SetReady was called.
func (s *State) Ready() bool { return s.isReady.Load() }

// Hidden reports whether the member is a learner that clients should not choose yet.
func (s *State) Hidden() bool { return s.published.Load().Hidden }

// SetStopping makes Health report NOT_SERVING for good.
func (s *State) SetStopping() {
	s.stopping.Store(true)
	s.refreshHealth()
}

// Stopping reports whether SetStopping was called.
func (s *State) Stopping() bool { return s.stopping.Load() }

// Draining reports whether Drain was called.
func (s *State) Draining() bool { return s.Lifetime.Err() != nil }

// AddDefragments changes and returns the number of defragmentations during which Health reports NOT_SERVING.
func (s *State) AddDefragments(change int64) int64 {
	defer s.refreshHealth()
	return s.defragments.Add(change)
}

func (s *State) refreshHealth() {
	s.healthMu.Lock()
	defer s.healthMu.Unlock()
	now := healthpb.HealthCheckResponse_NOT_SERVING
	if r := s.published.Load(); s.Ready() && !s.Stopping() && s.defragments.Load() == 0 && !r.Degraded() && !r.Hidden {
		now = healthpb.HealthCheckResponse_SERVING
	}
	s.Health.SetServingStatus("", now)
}
