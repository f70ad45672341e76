package admission

import (
	"math"
	"sync/atomic"

	"troupe/gateway/conn"
	"troupe/storeactor"
)

// These constants are the heap and stack memory of one open call, stream or connection, as measured by
// BenchmarkMemoryPerClient in integration/server/daemon. If the real cost differs, for example with TLS, the next
// measurement of the memory corrects the pool's capacity.
const (
	callBytes       = 12 << 10
	streamBytes     = 27 << 10
	keepaliveBytes  = 19 << 10
	connectionBytes = 22 << 10
)

const (
	// keepHeadroom is how much memory must be free for a new connection to be kept. It equals the headroom of a connection
	// that has four open calls.
	keepHeadroom = 4 * callBytes * headroomFactor
	// descriptorsReserved is the number of file descriptors left for files and peers. In addition, each of portsExpected
	// ports gets 16 to 64 spare descriptors, so that it can still accept probes and operators when clients have used up
	// theirs. With a limit of 1,024 descriptors, clients get 874, as in etcd.
	descriptorsReserved = 86
	portsExpected       = 4
	// callKinds is the number of Limit fields in Limits.
	callKinds = 8

	// halfOpenKind is the label, in logs and metrics, for connections whose protocol is not known yet.
	halfOpenKind = "half_open_connection"
	// queuedKind is the label for the bytes of requests that are still arriving.
	queuedKind = "queued_bytes"
	// clientKind is the label for all bytes that are charged to the pool.
	clientKind = "client_bytes"
)

// Limits holds the limits on connections and downloads, and counts calls and connections by kind.
type Limits struct {
	// Connections is the number of connections that the limit on file descriptors allows. PortReserve is how many more
	// each port may have.
	Connections, PortReserve int64
	// Downloads limits the number of snapshots that are sent at once, because each needs a copy of the database on disk.
	Downloads int64

	Requests  Limit // KV calls, and all calls that have no other kind
	Logins    Limit // Authenticate calls, which wait for bcrypt and must not block logged-in clients
	Operators Limit // Maintenance, Cluster and Auth calls
	Leases    Limit // Lease calls and streams
	LockWaits Limit // Lock and Campaign calls, which must not block the calls that end their wait
	Streams   Limit // watches and other long streams
	Snapshots Limit // snapshot downloads, counted by Gateway.Download
	HTTP2     Limit // HTTP/2 requests other than gRPC, beyond the first of each connection
	calls     [callKinds]*Limit

	// These count connections: for gRPC, for the JSON gateway, for other HTTP on the client ports, on the metrics ports,
	// and on the debug ports.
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

// Limit counts the open calls of one kind, each of which is charged to the pool at a fixed cost.
type Limit struct {
	// Name is the label of this kind of call in logs and metrics.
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

// Bound returns how many calls of this kind would fit if the pool held nothing else.
func (l *Limit) Bound() int64 {
	limits := &l.gateway.Limits
	if l == &limits.Snapshots {
		return limits.Downloads
	}
	return l.gateway.pool.capacity.Load() / l.cost
}

// MayKeep implements conn.Budget. It reports whether one more connection may become safe from eviction, in addition to
// kept others. That requires a free file descriptor. Unless the connection has been kept before (again), keepHeadroom
// bytes, or an eighth of a small pool, must be free too. So the first few calls of each existing connection take
// precedence over new connections, and a flood of connections cannot stop the clients that are already connected.
func (g *Gateway) MayKeep(kept int64, again bool) bool {
	return kept < g.Limits.Connections && (again || g.affordsConnection())
}

func (g *Gateway) affordsConnection() bool {
	return g.pool.free() >= min(keepHeadroom, g.pool.capacity.Load()/headroomDivisor)
}

// EvictableMax implements conn.Budget. Evictable connections may use half of the memory that kept connections and their
// calls leave free.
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
