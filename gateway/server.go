package gateway

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"troupe/actors"
	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/conn"
	"troupe/gateway/internal/jsonapi"
	"troupe/gateway/internal/pages"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// Actors is what the debug page and the metrics need of the actor system. *actors.System satisfies it.
type Actors interface {
	// Picture gives the sums over every kind of actor, and at most so many actors of each.
	Picture(perKind int) *actors.Picture
	// Collector gives the same to Prometheus.
	Collector() prometheus.Collector
}

// Versions are the versions this member reports.
type Versions struct {
	// Server is the compatibility version, for example 3.7.3: clients turn features on by it.
	Server string
	// Troupe is the version of this daemon.
	Troupe string
}

// Config says what a Server serves, and within which limits. Zero limits mean etcd's defaults.
type Config struct {
	// Member and Cluster are the ids that every header carries.
	Member  proto.MemberID
	Cluster proto.ClusterID
	// Versions are reported by Status and /version.
	Versions Versions

	// Raft, Store, Watch and Leases are the rooms behind the gateway; Actors is shown on the debug page and may be nil.
	Raft   Raft
	Store  Store
	Watch  Watch
	Leases Leases
	Actors Actors
	// Auth identifies callers. Without it the Auth service is unimplemented, and a store with authentication enabled is
	// not served.
	Auth Auth
	// CertAuth makes the common name of a client certificate the user of calls without a token (--client-cert-auth).
	CertAuth bool
	// Audit gets writes, auth changes, logins and denials. It may be nil.
	Audit Auditor
	// Peers asks other members for their status, and Reporter has this member's. /debug/cluster needs both.
	Peers    *peerapi.Client
	Reporter peerapi.Reporter
	// Registry collects the metrics of the whole member; it is served at /metrics.
	Registry *prometheus.Registry
	// Log must not block: a slow log would be a slow request.
	Log zerolog.Logger

	// LearnerByDefault makes MemberAdd add learners only.
	LearnerByDefault bool
	// ReadOnlyLearner makes this member serve all reads and watches while it is a learner.
	ReadOnlyLearner bool
	// HideLearner makes the health service report NOT_SERVING while this member is a learner.
	HideLearner bool

	// RequestBytesMax and TxnOpsMax are --max-request-bytes and --max-txn-ops.
	RequestBytesMax, TxnOpsMax int
	// QuotaBytes is --quota-backend-bytes: 0 is the default of 2 GiB, a negative number is no quota.
	QuotaBytes int64
	// ConcurrentStreamsMax is --max-concurrent-streams, per connection.
	ConcurrentStreamsMax uint32
	// AnswerBytesMax is the memory budget for large requests, responses and watch events in flight.
	AnswerBytesMax int64
	// KeepaliveMinTime, KeepaliveInterval and KeepaliveTimeout are the --grpc-keepalive flags.
	KeepaliveMinTime, KeepaliveInterval, KeepaliveTimeout time.Duration
	// SlowRequest is --warning-unary-request-duration.
	SlowRequest time.Duration
	// ElectionTimeout paces the check for a quorum.
	ElectionTimeout time.Duration
	// ProbeQuorum checks for a quorum with periodic read rounds. Without it, knowing a leader counts as having one.
	ProbeQuorum bool
	// HoldConnections keeps gRPC clients connecting while the member catches up at start, so that they use other members.
	HoldConnections bool
	// RequestTimes is where requests are timed; nil: a new one, registered with Registry. The member's own proposals are
	// timed by whoever makes them.
	RequestTimes *RequestTimes
	// Crowded is called for each unary call with which crowdedCalls or more are being worked on. It must not wait; nil:
	// nobody is told.
	Crowded func()
	// ExtensiveMetrics adds grpc_server_handling_seconds (--metrics=extensive).
	ExtensiveMetrics bool
	// LogLevel is shown on the debug pages and changed there; nil: neither.
	LogLevel LogLevel
	// Profiling serves /debug/pprof (--enable-pprof).
	Profiling bool
	// PagesElsewhere leaves gRPC alone on the client ports: HTTP has ports of its own (ServePages).
	PagesElsewhere bool
	// StopServingOnDefragment makes the health service say NOT_SERVING while a defragmentation runs.
	StopServingOnDefragment bool
	// Features are the feature gates that were decided, by name; the others are shown with their default.
	Features map[string]bool
	// DebugElsewhere keeps the debug pages and the Introspect service off the client port: they have ports of their own
	// (--debug-listen-urls), which are given to ServeDebug.
	DebugElsewhere bool
	// NoJSON leaves the JSON gateway out (--enable-grpc-gateway=false).
	NoJSON bool
	// Hosts are the names in Host headers that the client and debug ports answer over HTTP (--host-whitelist), Origins
	// those whose pages browsers let read the answers (--cors); empty lists, and those with "*", allow all.
	Hosts, Origins []string
}

func (c *Config) fillDefaults() error {
	switch {
	case c.Raft == nil, c.Store == nil, c.Watch == nil, c.Leases == nil, c.Registry == nil:
		return fmt.Errorf("%w: Raft, Store, Watch, Leases and Registry are required", ErrBadConfig)
	}
	if _, ok := c.Watch.(guardedWatch); c.Auth != nil && !ok {
		return fmt.Errorf("%w: Auth requires a Watch that checks permissions, such as WatchRoom's", ErrBadConfig)
	}
	setDefault(&c.RequestBytesMax, requestBytesDefault)
	setDefault(&c.TxnOpsMax, txnOpsDefault)
	setDefault(&c.ConcurrentStreamsMax, math.MaxUint32)
	setDefault(&c.AnswerBytesMax, budgetBytesDefault)
	setDefault(&c.KeepaliveMinTime, keepaliveMinTimeDefault)
	setDefault(&c.KeepaliveInterval, keepaliveIntervalDefault)
	setDefault(&c.KeepaliveTimeout, keepaliveTimeoutDefault)
	setDefault(&c.SlowRequest, slowRequestDefault)
	setDefault(&c.ElectionTimeout, electionTimeoutDefault)
	return nil
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// quotaBytes is the effective quota; negative when there is none.
func (c *Config) quotaBytes() int64 {
	if c.QuotaBytes == 0 {
		return quotaBytesDefault
	}
	return c.QuotaBytes
}

// Server is the edge of one member. Make it with New, give it listeners, tell it when the member is ready, Stop it.
type Server struct {
	cfg       Config
	metrics   *metrics
	admission *admission.Gateway
	guard     *guard
	versions  clientVersions
	slow      slowLog
	// keyBytes is how large a key with its value has been lately, in large ranges; wholeReads are the places for reads
	// that cannot be executed in pieces.
	keyBytes   atomic.Int64
	wholeReads *semaphore.Weighted
	// These bound what clients can make the log say.
	panicLines, acceptLines admission.LogRate

	quorum quorumMonitor
	access pages.Access
	pace   answerPace

	grpc    *grpc.Server
	wire    *codec
	methods map[string]grpc.StreamDesc
	json    *jsonapi.Handler // nil with Config.NoJSON
	health  *health.Server
	client  *http.Server
	// scrape serves the metrics ports, debug the debug ports.
	scrape *http.Server
	peer   *http.Server
	debug  *debugPort
	// site has the handlers of the probes, the metrics and the debug pages.
	site *pages.Pages

	// ready is closed by SetReady.
	ready        chan struct{}
	readyOnce    sync.Once
	readyWaiters atomic.Int64
	isReady      atomic.Bool
	// lifetime ends when the server drains. It is a context, so that a stream can hook its end without a goroutine.
	lifetime context.Context
	endLife  context.CancelFunc
	// streamLife ends with GoAway or lifetime. It bounds the calls that never finish by themselves.
	streamLife context.Context
	endStreams context.CancelFunc
	// startHold is closed when connections are no longer held (Config.HoldConnections).
	startHold chan struct{}
	stopping  atomic.Bool

	// conns is every connection, whatever it has said. HTTP requests are cut when pageLife ends.
	conns    connections
	unary    atomic.Int64 // unary calls that are being worked on
	pageLife context.Context
	endPages context.CancelFunc

	// background are the goroutines that end with lifetime.
	background sync.WaitGroup

	mu          sync.Mutex
	clientPorts map[*conn.Port]struct{}
	// defragments are the defragmentations that were asked for and go on, counted with Config.StopServingOnDefragment.
	defragments int
}

// New makes a server that serves nothing yet. It registers the gateway's metrics, the process's and the actors' with
// cfg.Registry. Fails with ErrBadConfig.
func New(cfg Config) (*Server, error) {
	if err := cfg.fillDefaults(); err != nil {
		return nil, err
	}
	system, _ := cfg.Actors.(*actors.System)
	admitter, err := admission.Start(admission.Config{System: system, Bytes: cfg.AnswerBytesMax,
		Descriptors: int64(descriptorLimit()), Registry: cfg.Registry, Log: cfg.Log})
	if err != nil {
		return nil, err
	}
	s := &Server{
		cfg:         cfg,
		admission:   admitter,
		ready:       make(chan struct{}),
		startHold:   make(chan struct{}),
		clientPorts: make(map[*conn.Port]struct{}),
		health:      health.NewServer(),
		access:      pages.Access{Hosts: cfg.Hosts, Origins: cfg.Origins},
	}
	s.keyBytes.Store(pieceKeyBytesFirst)
	s.wholeReads = semaphore.NewWeighted(wholeReadsMax)
	s.lifetime, s.endLife = context.WithCancel(context.Background())
	s.streamLife, s.endStreams = context.WithCancel(s.lifetime)
	s.pageLife, s.endPages = context.WithCancel(context.Background())
	s.metrics = newMetrics(&s.cfg)
	s.conns.NewSession, s.conns.UserTimeout = s.newConnection, cfg.KeepaliveTimeout
	if cfg.Actors != nil {
		cfg.Registry.MustRegister(cfg.Actors.Collector())
	}
	s.guard = newGuard(s)
	s.versions.counters = s.metrics.clientRequests
	s.slow.make(cfg.Log, cfg.SlowRequest, s.metrics)
	s.health.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	s.wire = &codec{sent: s.metrics.sent, received: s.metrics.received}
	s.methods = make(map[string]grpc.StreamDesc)
	s.grpc = grpc.NewServer(s.options()...)
	s.registerServices()
	s.setUpPages()
	client, err := s.clientMux()
	if err != nil {
		return nil, err
	}
	s.pace = answerPaceDefault
	s.client = s.httpServer(client)
	s.peer = s.httpServer(s.peerMux())
	s.background.Go(s.monitorQuorum)
	return s, nil
}

// options are the options of the gRPC server. Buffers, workers and the shared write buffer belong together: measured,
// they save a quarter of the CPU of a small call, and none of them does so alone.
func (s *Server) options() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(conn.Credentials()),
		grpc.ForceServerCodecV2(s.wire),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.ReadBufferSize(connectionBufferBytes),
		grpc.WriteBufferSize(connectionBufferBytes),
		grpc.StaticStreamWindowSize(windowBytes),
		grpc.StaticConnWindowSize(windowBytes),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.MaxRecvMsgSize(s.receivedBytesMax()),
		grpc.MaxSendMsgSize(math.MaxInt32),
		grpc.MaxHeaderListSize(headerListBytesMax),
		grpc.MaxConcurrentStreams(s.cfg.ConcurrentStreamsMax),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: s.cfg.KeepaliveMinTime, PermitWithoutStream: false}),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			Time: s.cfg.KeepaliveInterval, Timeout: s.cfg.KeepaliveTimeout}),
	}
}

// SetReady lets client requests in. Until then only health and debug pages are answered; requests wait.
func (s *Server) SetReady() {
	s.readyOnce.Do(func() {
		s.isReady.Store(true)
		close(s.ready)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.showHealth()
	})
}
