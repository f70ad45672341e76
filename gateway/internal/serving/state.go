package serving

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/gateway/internal/backend"
	"troupe/proto"
)

const (
	// readyWaitersMax bounds the requests that wait for the member to become ready; more are refused. etcd leaves them in
	// the kernel's backlog, which is of this order.
	readyWaitersMax = 4096
	// livenessService is the name in the gRPC health service that is SERVING as long as the process answers.
	livenessService = "liveness"
)

// Config configures a State. The settings are those of gateway.Config.
type Config struct {
	Raft                            backend.RaftInfo
	Store                           backend.StoreInfo
	Log                             zerolog.Logger
	ElectionTimeout, RequestTimeout time.Duration
	ProbeQuorum, HideLearner        bool
	SyncingVote, MayServeAlone      func() bool
	PeerApplied                     func(context.Context, proto.Index) bool
	// DatabaseBlocked reports whether so much waits for the database's full disk that apply may have stopped.
	DatabaseBlocked func() bool
}

// State is safe for concurrent use. Its exported fields are read-only.
type State struct {
	// Health is the gRPC health service.
	Health *health.Server
	// Lifetime ends with Drain. It is a context so that a stream can follow it without a goroutine.
	Lifetime context.Context
	Drain    context.CancelFunc
	// StreamLifetime ends with EndStreams or Drain. It bounds the calls that never finish by themselves.
	StreamLifetime context.Context
	EndStreams     context.CancelFunc
	// Started is closed when the member is ready, drains or finds no leader.
	Started chan struct{}

	cfg                        Config
	quorum                     quorumMonitor
	ready, alone               chan struct{}
	readyWaiters               atomic.Int64
	isReady, isAlone, stopping atomic.Bool
	behind, catchingUp         atomic.Bool
	period                     atomic.Pointer[period]
	defragments                atomic.Int64
	healthMu                   sync.Mutex // makes the last update of Health the current one
}

// New returns the state of a starting member. The caller runs MonitorQuorum.
func New(cfg Config) *State {
	s := &State{cfg: cfg, Health: health.NewServer(), Started: make(chan struct{}), ready: make(chan struct{}),
		alone: make(chan struct{})}
	s.Lifetime, s.Drain = context.WithCancel(context.Background())
	s.StreamLifetime, s.EndStreams = context.WithCancel(s.Lifetime)
	for _, optional := range []*func() bool{&s.cfg.SyncingVote, &s.cfg.MayServeAlone, &s.cfg.DatabaseBlocked} {
		if *optional == nil {
			*optional = func() bool { return false }
		}
	}
	s.period.Store(newPeriod())
	s.Health.SetServingStatus(livenessService, healthpb.HealthCheckResponse_SERVING)
	s.refreshHealth()
	return s
}

// SetReady releases the calls that wait in AwaitReady.
func (s *State) SetReady() {
	if !s.isReady.Swap(true) {
		s.refreshHealth()
		close(s.ready)
	}
}

// Ready reports whether SetReady was called.
func (s *State) Ready() bool { return s.isReady.Load() }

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
	if s.Ready() && !s.Stopping() && s.defragments.Load() == 0 && !s.quorum.lost.Load() && !s.Behind() &&
		!s.catchingUp.Load() && (!s.cfg.HideLearner || !s.cfg.Raft.Status().Learner) {
		now = healthpb.HealthCheckResponse_SERVING
	}
	s.Health.SetServingStatus("", now)
}
