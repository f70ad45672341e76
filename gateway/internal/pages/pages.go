package pages

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/gateway/conn"
	"troupe/gateway/internal/clusterview"
	"troupe/gateway/internal/pages/health"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/usage"
	"troupe/leaseactor"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
	"troupe/storeactor"
)

// Member is the member that the pages describe.
type Member interface {
	health.Member
	// Actors returns the totals for each kind of actor, and the statistics of at most perKind actors of each kind.
	Actors(perKind int) *actors.Picture
	// Load returns the current usage of the gateway's limits.
	Load() Load
	// Clients lists at most limit connections, the busiest first.
	Clients(limit int) []Client
	// Usage returns the recent load by client, connection and key prefix.
	Usage() usage.Report
	// WatchStreams describes at most streamsMax streams with at most watchesMax watches each, the furthest behind first.
	WatchStreams(ctx context.Context, streamsMax, watchesMax int) ([]proto.StreamInfo, error)
	// WatchConnections maps the number of every open watch stream to its connection, which may be nil.
	WatchConnections() map[uint64]*conn.Conn
	// Leases returns the lease statistics. It never blocks.
	Leases() leaseactor.Inspection
	// Keyspace scans the keys.
	Keyspace(ctx context.Context, q storeactor.KeyspaceQuery) (storeactor.Keyspace, error)
}

// Config connects the pages to the server.
type Config struct {
	ID        proto.MemberID
	ClusterID proto.ClusterID
	Version   string
	Member    Member
	Guard     Guard
	Registry  *prometheus.Registry
	Log       zerolog.Logger
	// RequestTimeout limits the duration of a health probe. A probe gets as much time as a client's read, so that it does
	// not fail while such reads succeed.
	RequestTimeout time.Duration
	// Peers and Reporter are optional, but /debug/cluster needs both.
	Peers    *peerapi.Client
	Reporter peerapi.Reporter
	// LogLevel enables /debug/loglevel, and Profiling /debug/pprof.
	LogLevel  LogLevel
	Profiling bool
	// Recorder records the panics of handlers, and has the durations of requests.
	Recorder *telemetry.Recorder
}

// Pages has the state that the pages of all ports share.
type Pages struct {
	cfg      Config
	lifetime context.Context
	probes   map[string]http.HandlerFunc

	cluster     *clusterview.Sampler // nil without Config.Peers
	clients     cache[clientsView]
	load        cache[loadView]
	clusterLoad cache[clusterLoadView]
	actors      cache[actorsView]
	// history and requests have the counters of earlier samples. They are guarded by actors.mu.
	history  history
	requests telemetry.RequestCounts

	scanning       chan struct{} // holds a token while a keyspace scan runs
	scans, streams atomic.Int64  // the number of running and queued scans, and of Introspect.Watch calls
}

// New returns the pages, and registers the metrics of the health probes. Sampling that several viewers share runs until
// ctx ends, and is not canceled with any viewer's request.
func New(ctx context.Context, cfg Config) *Pages {
	p := &Pages{cfg: cfg, lifetime: ctx, probes: health.Routes(cfg.Member, cfg.RequestTimeout, cfg.Registry, cfg.Log),
		scanning: make(chan struct{}, 1)}
	if cfg.Peers != nil && cfg.Reporter != nil {
		p.cluster = clusterview.NewSampler(ctx, clusterview.Source{Cluster: cfg.ClusterID, Peers: cfg.Peers,
			Local: cfg.Reporter, Health: p.clusterHealth,
			Membership: func() *proto.Membership { return cfg.Member.State().Membership }})
	}
	return p
}

// self returns this member's entry in the member list. If there is no such entry yet, the result has only the ID.
func (p *Pages) self() *proto.Member {
	members := cmp.Or(p.cfg.Member.State().Membership, new(proto.Membership))
	return cmp.Or(members.Member(p.cfg.ID), &proto.Member{ID: p.cfg.ID})
}

// A sample is cached for sampleLifetimeFactor times as long as it took to compute, and at least for sampleLifetimeMin.
// So each cache spends at most 5 % of a core on sampling, however many viewers there are.
const (
	sampleLifetimeMin    = 400 * time.Millisecond
	sampleLifetimeFactor = 19
)

// cache shares an immutable sample between viewers.
type cache[V actorsView | clientsView | loadView | clusterLoadView] struct {
	mu      sync.Mutex // held while sampling
	view    *V
	expires time.Time
}

func (c *cache[V]) get(sample func() (view *V, cost time.Duration)) *V {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !time.Now().Before(c.expires) {
		view, cost := sample()
		c.view, c.expires = view, time.Now().Add(max(sampleLifetimeMin, sampleLifetimeFactor*cost))
	}
	return c.view
}
