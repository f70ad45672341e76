package gateway

import (
	"context"
	"crypto/tls"
	"net"
	"strings"

	"github.com/rs/zerolog"

	"troupe/gateway/internal/conn"
	"troupe/gateway/internal/jsonapi"
)

// Handshaker secures accepted connections.
type Handshaker interface {
	// Handshake runs the server's TLS handshake and all certificate checks, bounded in number and time. Before it
	// returns, it calls alpn, if not nil, with the protocols that the client offers, to get those of the server.
	// On error it logs the rejection and closes c.
	Handshake(ctx context.Context, c net.Conn, alpn func([]string) []string) (*tls.Conn, error)
}

// WithTLS marks a raw listener so that ServeClients, ServePages, ServeMetrics and ServeDebug serve TLS on it. Pass the
// result to them directly: wrapping it hides the mark. With alsoPlain they accept connections without TLS too, for an
// address that an http and an https URL share.
func WithTLS(l net.Listener, h Handshaker, alsoPlain bool) net.Listener {
	return &conn.TLSListener{Listener: l, Handshake: h.Handshake, AlsoPlain: alsoPlain}
}

// ServeClients serves gRPC and, without PagesElsewhere, HTTP on one listener until it fails or the server stops; then
// it returns nil for a stop and the error otherwise. The listener is closed. It may be called for several listeners.
func (s *Server) ServeClients(l net.Listener) error {
	cfg := conn.PortConfig{GRPC: s.grpc, Detected: s.admitClient}
	if !s.cfg.PagesElsewhere {
		cfg.HTTP = s.client
		if _, secure := l.(*conn.TLSListener); secure {
			cfg.GRPC = s.sharedGRPC
		}
	}
	if s.cfg.HoldConnections {
		cfg.Hold, cfg.TurnAway = s.state.Started, s.state.Hidden
	}
	port := s.newPort(l, cfg)
	s.mu.Lock()
	s.clientPorts[port] = struct{}{}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.clientPorts, port)
	}()
	if s.state.Draining() {
		port.Close()
		return nil
	}
	return port.Serve()
}

// ServePages serves HTTP without gRPC (--listen-client-http-urls) until the listener fails or the server stops.
func (s *Server) ServePages(l net.Listener) error {
	return s.newPort(l, conn.PortConfig{HTTP: s.client, Accepted: s.admitTo(&s.admission.Limits.HTTP)}).Serve()
}

// ServeMetrics serves metrics and health (--listen-metrics-urls) until the listener fails or the server stops.
func (s *Server) ServeMetrics(l net.Listener) error {
	return s.newPort(l, conn.PortConfig{HTTP: s.scrape, Accepted: s.admitTo(&s.admission.Limits.Metrics)}).Serve()
}

// ServeDebug serves the debug pages over HTTP and Introspect over gRPC on one listener until it fails or the server
// stops; then it returns nil for a stop and the error otherwise. The listener is closed.
func (s *Server) ServeDebug(l net.Listener) error {
	d := s.debug
	return s.newPort(l, conn.PortConfig{GRPC: d.grpc, HTTP: d.pages, Accepted: s.admitTo(&d.limit)}).Serve()
}

// ServePeers serves /members, /version and /downgrade/enabled until the listener fails or the server stops. It suits
// only a member without peers; a cluster's peer port belongs to raftactor/transport.
//
// Deprecated: use the peer port of raftactor/transport.
func (s *Server) ServePeers(l net.Listener) error {
	return s.newPort(l, conn.PortConfig{HTTP: s.peer}).Serve()
}

// newPort adds logging and the limit on pending connections to a port's configuration.
func (s *Server) newPort(l net.Listener, cfg conn.PortConfig) *conn.Port {
	cfg.PendingMax, cfg.Evicted = int(s.admission.Limits.Pending), s.admission.PendingEvicted
	cfg.Paused = func(err error) {
		if s.acceptLines.Sample(zerolog.WarnLevel) {
			s.cfg.Log.Warn().Err(err).Str("address", l.Addr().String()).
				Msg("no connection can be accepted now, trying again; raise the limit of open files if that is why")
		}
	}
	return s.conns.NewPort(l, cfg)
}

// admitClient takes a slot for a connection on a client port. The first request's path tells JSON clients from probes
// and scrapers, so that a burst of the former does not evict the latter. A JSON client beyond its limit is admitted as
// plain HTTP, so that it gets an error response (json.go).
func (s *Server) admitClient(c *conn.Conn, hello conn.Hello) bool {
	isJSON := strings.HasPrefix(hello.Path, jsonapi.Prefix) || strings.HasPrefix(hello.Path, jsonapi.BetaPrefix)
	switch {
	case hello.GRPC:
		return s.admission.AdmitConn(c, &s.admission.Limits.GRPC, false)
	case s.json != nil && isJSON && s.admission.Limits.JSON.Open() < s.admission.Limits.JSON.Max:
		return s.admission.AdmitConn(c, &s.admission.Limits.JSON, !hello.Complete)
	default:
		return s.admission.AdmitConn(c, &s.admission.Limits.HTTP, !hello.Complete)
	}
}

// admitTo returns the admission check of a port whose connections all count against one limit.
func (s *Server) admitTo(limit *conn.Limit) func(*conn.Conn) bool {
	return func(c *conn.Conn) bool { return s.admission.AdmitConn(c, limit, true) }
}
