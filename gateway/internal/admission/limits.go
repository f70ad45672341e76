package admission

import (
	"math"
	"sync/atomic"

	"troupe/gateway/conn"
	"troupe/storeactor"
)

// What an open call or connection takes of heap and stacks, as BenchmarkMemoryPerClient in integration/server/daemon
// measures it. Where the real cost differs, as under TLS, the next measurement of the memory corrects the capacity.
const (
	callBytes       = 12 << 10
	streamBytes     = 27 << 10
	keepaliveBytes  = 19 << 10
	connectionBytes = 22 << 10
)

const (
	// keepHeadroom is what a new connection must leave free: as much as one that holds four calls.
	keepHeadroom = 4 * callBytes * headroomFactor
	// descriptorsReserved are left to files and peers, besides the reserves of portsExpected ports. Of 1,024
	// descriptors, clients so get 874, as in etcd.
	descriptorsReserved = 86
	portsExpected       = 4
	// callKinds is the number of Limit fields in Limits.
	callKinds = 8

	// halfOpenKind names connections whose protocol is not known yet.
	halfOpenKind = "half_open_connection"
	// queuedKind names the bytes of the requests that are arriving.
	queuedKind = "queued_bytes"
	// clientKind names the use of the pool.
	clientKind = "client_bytes"
)

// Limits says what clients may hold, and counts it by kind.
type Limits struct {
	// Connections is how many the descriptors allow, and PortReserve how many more each port may have.
	Connections, PortReserve int64
	// Downloads bounds the snapshots being sent, because each needs a copy of the database on disk.
	Downloads int64

	Requests  Limit // KV calls, and whatever has no other kind
	Logins    Limit // which wait for bcrypt, and must not shut out the clients that have a token
	Operators Limit // Maintenance, Cluster and Auth calls
	Leases    Limit // Lease calls and streams
	LockWaits Limit // Lock and Campaign calls, which must not shut out the calls that end their wait
	Streams   Limit // watches and other long streams
	Snapshots Limit // taken with Gateway.Download
	HTTP2     Limit // HTTP/2 requests other than gRPC, beyond the first of each connection
	calls     [callKinds]*Limit

	// The connections: gRPC, the JSON gateway, other HTTP on client ports, the metrics ports and the debug ports.
	GRPC, JSON, HTTP, Metrics, Debug conn.Kind
}

func (g *Gateway) setLimits(descriptors int64) {
	if descriptors <= 0 {
		descriptors = math.MaxInt32
	}
	portReserve := min(max(descriptors/64, 16), 64)
	g.Limits = Limits{
		Connections: max(descriptors-descriptorsReserved-portsExpected*portReserve, descriptors/2),
		PortReserve: portReserve,
		Downloads:   storeactor.SnapshotsOpenMax,
		Requests:    Limit{Name: "request", cost: callBytes, rank: requestRank},
		Logins:      Limit{Name: "login", cost: callBytes, rank: requestRank},
		Operators:   Limit{Name: "operator_request", cost: callBytes, rank: vitalRank},
		Leases:      Limit{Name: "lease_request", cost: keepaliveBytes, rank: leaseRank},
		LockWaits:   Limit{Name: "turn", cost: streamBytes},
		Streams:     Limit{Name: "stream", cost: streamBytes},
		Snapshots:   Limit{Name: "snapshot"},
		HTTP2:       Limit{Name: "http2_request", cost: callBytes, rank: requestRank},
		GRPC:        conn.Kind{Name: "grpc_connection"},
		JSON:        conn.Kind{Name: "json_connection"},
		HTTP:        conn.Kind{Name: "http_connection"},
		Metrics:     conn.Kind{Name: "metrics_connection"},
		Debug:       conn.Kind{Name: "debug_connection"},
	}
	l := &g.Limits
	l.calls = [...]*Limit{&l.Requests, &l.Logins, &l.Operators, &l.Leases, &l.LockWaits, &l.Streams, &l.Snapshots,
		&l.HTTP2}
	for i, limit := range l.calls {
		limit.gateway, limit.index = g, i
	}
}

// Limit counts the calls of one kind against the pool.
type Limit struct {
	// Name is the kind in logs and metrics.
	Name    string
	gateway *Gateway
	index   int
	cost    int64
	rank    rank
	open    atomic.Int64
}

// Reject counts and logs a refusal.
func (l *Limit) Reject() { l.gateway.reject(l.Name, l.Bound()) }

// Open returns the number of calls.
func (l *Limit) Open() int64 { return l.open.Load() }

// Bound returns how many calls would fit if there were nothing else.
func (l *Limit) Bound() int64 {
	limits := &l.gateway.Limits
	if l == &limits.Snapshots {
		return limits.Downloads
	}
	return l.gateway.pool.capacity.Load() / l.cost
}

// MayKeep implements conn.Budget. Only the first few calls of the kept connections go before a new one, so that a flood
// of connections does not stop those that are there.
func (g *Gateway) MayKeep(kept int64, again bool) bool {
	return kept < g.Limits.Connections && (again || g.affordsConnection())
}

func (g *Gateway) affordsConnection() bool {
	return g.pool.free() >= min(keepHeadroom, g.pool.capacity.Load()/headroomDivisor)
}

// EvictableMax implements conn.Budget. Connections that do no work get half of the memory that the others leave.
func (g *Gateway) EvictableMax(kept int64) (all, reserve int64) {
	evictable := g.connections.Load() - kept
	return min(g.Limits.Connections-kept, (evictable+g.pool.free()/connectionBytes)/2), g.Limits.PortReserve
}

// Evicting implements conn.Budget.
func (g *Gateway) Evicting(c *conn.Conn) {
	name := kindName(c.Kind())
	if name == g.Limits.Debug.Name {
		g.debugEvicted.Inc()
	}
	g.rejected.WithLabelValues(name).Inc()
	g.warnLimit(name, g.connectionsBound()).Stringer("remote-addr", c.RemoteAddr()).
		Msg("memory or file descriptors are short, closing the connection idle longest for a new one")
}

func (g *Gateway) connectionsBound() int64 {
	return min(g.Limits.Connections, g.pool.capacity.Load()/connectionBytes)
}

func kindName(kind *conn.Kind) string {
	if kind == nil {
		return halfOpenKind
	}
	return kind.Name
}
