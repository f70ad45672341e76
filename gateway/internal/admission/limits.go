package admission

import (
	"math"
	"sync/atomic"

	"troupe/gateway/internal/conn"
	"troupe/storeactor"
)

// What an open call or connection takes of heap and stacks. BenchmarkMemoryPerClient in integration/server/daemon
// measures 12, 27, 19 and 22 KiB. A call gets more for its handler's stack, and a connection for TLS.
const (
	callBytes       = 16 << 10
	streamBytes     = 28 << 10
	keepaliveBytes  = 20 << 10
	connectionBytes = 32 << 10
)

const (
	clientBytesDefault = 4 << 30
	// headroomFactor is how many times its holdings a connection must leave free; see Gateway.affords.
	headroomFactor = 128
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
	// queuedKind names the bytes of the requests that are arriving or wait for their share.
	queuedKind = "queued_bytes"
	// clientKind names the use of Limits.Bytes.
	clientKind = "client_bytes"
)

// Limits says what clients may hold, and counts it by kind.
type Limits struct {
	// Bytes is the memory for connections, calls and requests that have no share yet.
	Bytes int64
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

func (g *Gateway) setLimits(bytes, descriptors int64) {
	if descriptors <= 0 {
		descriptors = math.MaxInt32
	}
	portReserve := min(max(descriptors/64, 16), 64)
	g.Limits = Limits{
		Bytes:       bytes,
		Connections: max(descriptors-descriptorsReserved-portsExpected*portReserve, descriptors/2),
		PortReserve: portReserve,
		Downloads:   storeactor.SnapshotsOpenMax,
		Requests:    Limit{Name: "request", cost: callBytes},
		Logins:      Limit{Name: "login", cost: callBytes},
		Operators:   Limit{Name: "operator_request", cost: callBytes, vital: true},
		Leases:      Limit{Name: "lease_request", cost: keepaliveBytes, vital: true},
		LockWaits:   Limit{Name: "turn", cost: streamBytes},
		Streams:     Limit{Name: "stream", cost: streamBytes},
		Snapshots:   Limit{Name: "snapshot"},
		HTTP2:       Limit{Name: "http2_request", cost: callBytes},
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

// Limit counts the calls of one kind against Limits.Bytes.
type Limit struct {
	// Name is the kind in logs and metrics.
	Name    string
	gateway *Gateway
	index   int
	cost    int64
	vital   bool // it may use the reserves of memory and descriptors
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
	return limits.Bytes / l.cost
}

// free returns what is left of Limits.Bytes. It adds up the counts, so that a call need not write a further counter.
func (g *Gateway) free() int64 {
	free := g.Limits.Bytes - g.connections.Load()*connectionBytes - g.budget.queuedBytes.Load()
	for _, l := range &g.Limits.calls {
		free -= l.Open() * l.cost
	}
	return free
}

// affords is the rule for refusing. It reports whether a connection may hold so many bytes of one kind.
//
// If memory went to whoever came first, one flood would shut out everybody. So the more a connection holds, the more
// it must leave free. That rises steeply to a quarter of the total, and slowly from there. Of 128 MiB, a flood of
// watches leaves 43 MiB. A put of 1 MiB passes until 32 MiB are left, a fifth watch until 18, and a first call until 2,
// even on the flood's own connection, because it is of another kind.
//
// A single response may exceed its share, and that memory must come from somewhere. An excess of half the total fits
// into what floods leave anyway and the spare heap. They also leave the rest of it free, up to another half.
func (g *Gateway) affords(held, free int64) bool {
	if free >= held*headroomFactor {
		return true
	}
	total := g.Limits.Bytes
	return free >= total/4+min(held, total)/8+g.displaced()
}

// displaced returns how much of Limits.Bytes the largest responses take from floods.
func (g *Gateway) displaced() int64 {
	half := g.Limits.Bytes / 2
	return min(max(g.Excess()-half, 0), half)
}

// Excess returns by how much the largest responses exceed their share.
func (g *Gateway) Excess() int64 { return max(g.budget.used[bulk].Load()-g.budget.max[bulk], 0) }

// MayKeep implements conn.Budget. Only the first few calls of the kept connections go before a new one, so that a flood
// of connections does not stop those that are there.
func (g *Gateway) MayKeep(kept int64) bool {
	return kept < g.Limits.Connections && g.free() >= min(keepHeadroom, g.Limits.Bytes/8)
}

// EvictableMax implements conn.Budget. Connections that do no work get half of the memory that the others leave.
func (g *Gateway) EvictableMax(kept int64) (all, reserve int64) {
	evictable := g.connections.Load() - kept
	return min(g.Limits.Connections-kept, (evictable+g.free()/connectionBytes)/2), g.Limits.PortReserve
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
	return min(g.Limits.Connections, g.Limits.Bytes/connectionBytes)
}

func kindName(kind *conn.Kind) string {
	if kind == nil {
		return halfOpenKind
	}
	return kind.Name
}
