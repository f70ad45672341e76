package gateway

import (
	"context"
	"net"
	"net/http"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"

	"troupe/gateway/internal/conn"
)

// httpServer returns a server for the HTTP connections of a conn.Port.
func (s *Server) httpServer(handler http.Handler) *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true) // the port has terminated TLS, and passes on no other HTTP/2
	return &http.Server{
		Handler:     s.page(handler),
		BaseContext: func(net.Listener) context.Context { return s.pageLife },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			// For connectionOf. There is no AuthInfo, because a JSON call must not take its user from a certificate.
			return peer.NewContext(ctx, &peer.Peer{Addr: c.RemoteAddr()})
		},
		Protocols: &protocols,
		HTTP2: &http.HTTP2Config{MaxConcurrentStreams: http2StreamsMax, MaxReadFrameSize: http2FrameBytesMax,
			MaxReceiveBufferPerConnection: http2WindowBytes, MaxReceiveBufferPerStream: http2WindowBytes / 2,
			WriteByteTimeout: streamWriteMax},
		ReadHeaderTimeout: httpHeaderTimeout,
		IdleTimeout:       httpIdleTimeout,
		MaxHeaderBytes:    httpHeaderBytesMax,
		ConnState:         closeSpent,
		ErrorLog:          quietLogger(s.cfg.Log),
	}
}

// page wraps every HTTP handler. It counts the request so that Stop can wait for it, protects the connection from
// eviction, sets Request.TLS and puts deadlines on the response. A drain does not wait for pages: probes ask again.
func (s *Server) page(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.admission.Pages.Enter()
		defer s.admission.Pages.Leave()
		if c := connectionOf(r.Context()); c != nil {
			running := c.BeginRequest()
			defer c.EndRequest()
			if state := c.TLS(); state != nil {
				r = r.WithContext(r.Context()) // a copy
				r.TLS = state
			}
			if c.Limit() != nil { // a client's connection, not a peer's
				paced := &pacedWriter{ResponseWriter: w, pace: s.pace, conn: c, http2: r.ProtoMajor == 2}
				paced.streams.Store(strings.HasPrefix(r.URL.Path, "/debug/pprof/")) // these pause between writes
				defer paced.finish()
				w = paced
			}
			if running > 1 { // the connection's slot covers one request
				if !s.admission.Limits.HTTP2.Enter() {
					http.Error(w, "etcdserver: too many requests", http.StatusTooManyRequests)
					return
				}
				defer s.admission.Limits.HTTP2.Leave()
			}
		}
		switch {
		case r.ProtoMajor == 2 && conn.IsGRPC(r.Header.Get("Content-Type")):
			refuseGRPC(w)
		case s.pageLife.Err() == nil:
			next.ServeHTTP(w, r)
		}
	})
}

// refuseGRPC answers a gRPC call that has reached the HTTP server. It also sends GOAWAY, so that a proxy that has used
// the connection for a health check retries on a new one.
func refuseGRPC(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Connection", "close")
	h.Set("Content-Type", "application/grpc")
	h.Set("Grpc-Status", strconv.Itoa(int(codes.Unavailable)))
	h.Set("Grpc-Message", "this connection serves HTTP only; gRPC needs its own connection to --listen-client-urls")
}

// closeSpent closes an HTTP/1.1 connection whose last request was answered but not read to its end. net/http would
// keep it, and its slot, until the idle timeout. It runs in the connection's goroutine, after the response.
func closeSpent(accepted net.Conn, state http.ConnState) {
	if c := connectionAt(accepted.RemoteAddr()); c != nil && state == http.StateIdle && c.spent.Load() {
		c.Linger()
	}
}
