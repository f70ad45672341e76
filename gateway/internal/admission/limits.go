package admission

import (
	"sync/atomic"

	"troupe/gateway/internal/conn"
	"troupe/storeactor"
)

// Limits bound calls and connections by kind, so that a flood of one kind cannot shut out another.
type Limits struct {
	Requests  Limit // KV calls, and whatever has no other limit
	Logins    Limit // which wait for bcrypt, and must not shut out the clients that have a token
	Operators Limit // Maintenance, Cluster and Auth calls
	Leases    Limit // Lease calls and streams
	Turns     Limit // Lock and Campaign calls, which must not shut out the calls that end their wait
	Streams   Limit // watches and other long streams
	Snapshots Limit // taken with Gateway.Download
	HTTP2     Limit // HTTP/2 requests other than gRPC, beyond the first of each connection
	// CallsPerConnection keeps one client from taking all slots, whatever --max-concurrent-streams allows.
	CallsPerConnection int64
	// Connections: gRPC, the JSON gateway, other HTTP on client ports, and the metrics ports.
	GRPC, JSON, HTTP, Metrics conn.Limit
	// Pending bounds the connections of one port whose protocol is not known yet.
	Pending int64
}

const (
	// Refusals that have no Limit are counted under these kinds.
	connectionCallsKind = "connection_stream"
	halfOpenKind        = "half_open_connection"
	// queuedKind names the bytes of the requests that wait for their share.
	queuedKind = "queued_bytes"
	// descriptorsReserved are left to the WAL, the database, snapshots and peers.
	descriptorsReserved = 128
	// httpConnectionsMin is the limit of other HTTP connections while a larger one would take descriptors from gRPC.
	httpConnectionsMin = 1024
)

// setLimits sizes the limits for ten thousand clients with ten streams each, which may all start at once: log in,
// list the members, ask for /version. A call or an idle stream costs about 20 KiB, a gRPC connection 40 KiB, and a JSON
// watch with its connection 75 KiB.
func (g *Gateway) setLimits(descriptors int64) {
	g.Limits = Limits{
		Requests:           Limit{gateway: g, Name: "request", Max: 32 << 10},
		Logins:             Limit{gateway: g, Name: "login", Max: 32 << 10},
		Operators:          Limit{gateway: g, Name: "operator_request", Max: 32 << 10},
		Leases:             Limit{gateway: g, Name: "lease_request", Max: 64 << 10},
		Turns:              Limit{gateway: g, Name: "turn", Max: 16 << 10},
		Streams:            Limit{gateway: g, Name: "stream", Max: 128 << 10},
		Snapshots:          Limit{gateway: g, Name: "snapshot", Max: storeactor.SnapshotsOpenMax},
		HTTP2:              Limit{gateway: g, Name: "http2_request", Max: 32 << 10},
		CallsPerConnection: 16 << 10,
		GRPC:               conn.Limit{Evicting: g.IdleEvicted, Name: "grpc_connection", Max: 32 << 10},
		JSON:               conn.Limit{Evicting: g.IdleEvicted, Name: "json_connection", Max: 32 << 10},
		HTTP:               conn.Limit{Evicting: g.IdleEvicted, Name: "http_connection", Max: 16 << 10},
		Metrics:            conn.Limit{Evicting: g.IdleEvicted, Name: "metrics_connection", Max: 256},
		Pending:            conn.PendingMax,
	}
	if l := &g.Limits; descriptors > 0 {
		// These connections stay until they are evicted, which must begin before the descriptors run out.
		l.HTTP.Max = min(l.HTTP.Max, max(descriptors/16, httpConnectionsMin))
		for _, limit := range []*int64{&l.JSON.Max, &l.HTTP.Max, &l.Pending} {
			*limit = min(*limit, descriptors/4)
		}
		others := l.JSON.Max + l.HTTP.Max + l.Metrics.Max + descriptorsReserved
		l.GRPC.Max = max(min(l.GRPC.Max, descriptors-others), descriptors/2)
	}
}

// Limit bounds the calls of one kind. Nobody waits for a slot.
type Limit struct {
	// Name is the kind in logs and metrics.
	Name    string
	Max     int64
	gateway *Gateway
	open    atomic.Int64
}

// Enter takes a slot, or calls Reject and returns false.
func (l *Limit) Enter() bool {
	if l.open.Add(1) <= l.Max {
		return true
	}
	l.Leave()
	l.Reject()
	return false
}

// Leave frees a slot.
func (l *Limit) Leave() { l.open.Add(-1) }

// Reject counts and logs a refusal.
func (l *Limit) Reject() { l.gateway.reject(l.Name, l.Max) }

// Open returns the number of slots in use.
func (l *Limit) Open() int64 { return min(l.open.Load(), l.Max) }

// AdmitConn is conn.Conn.Admit, and logs a refusal with etcd's message.
func (g *Gateway) AdmitConn(c *conn.Conn, limit *conn.Limit, idle bool) bool {
	ok := c.Admit(limit, idle)
	if !ok {
		g.warnLimit(limit.Name, limit.Max).Stringer("remote-addr", c.RemoteAddr()).
			Str("error", "gateway: too many connections").Msg("rejected connection on client endpoint")
	}
	return ok
}

// PendingEvicted counts and logs a connection that was closed for a new one before its first request.
func (g *Gateway) PendingEvicted(c *conn.Conn) {
	g.rejected.WithLabelValues(halfOpenKind).Inc()
	g.warnLimit(halfOpenKind, g.Limits.Pending).Stringer("remote-addr", c.RemoteAddr()).
		Msg("too many connections that say nothing, closing the one that has been silent longest for a new one")
}

// IdleEvicted logs that an idle connection is closed for a new one.
func (g *Gateway) IdleEvicted(limit *conn.Limit, c *conn.Conn) {
	g.warnLimit(limit.Name, limit.Max).Stringer("remote-addr", c.RemoteAddr()).
		Msg("as many connections as the bound allows, closing the one idle longest for a new one")
}
