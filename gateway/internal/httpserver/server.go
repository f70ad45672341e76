package httpserver

import (
	"context"
	"log"
	"math"
	"net"
	"net/http"
	"strconv"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"

	"troupe/gateway/conn"
	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/demux"
)

const (
	// httpHeaderTimeout limits the time to receive an HTTP/1.1 request header. There is deliberately no idle timeout:
	// closing a connection in a client's pool fails any request that the client is just sending on it. Instead, the
	// conn.Port evicts idle connections when it has to.
	httpHeaderTimeout = conn.SetupTimeout
	// httpHeaderBytesMax bounds the header of an HTTP/1.1 request; health probes and scrapers send a few hundred bytes.
	httpHeaderBytesMax = 64 << 10
	// http2WindowBytes limits the unread request bodies of an HTTP/2 connection. It is larger than the window of a stream,
	// so that one stream cannot use all of it.
	http2WindowBytes = demux.WindowBytes * 3 / 2
)

// Factory creates the HTTP servers of all ports, and holds the settings that they share.
type Factory struct {
	Admission *admission.Gateway
	// Lifetime is the parent context of all requests.
	Lifetime context.Context
	Pace     Pace
	// StreamsMax is the gRPC server's limit on the streams of a connection.
	StreamsMax uint32
	Log        zerolog.Logger
}

// New returns a server for the HTTP connections of a conn.Port.
func (f *Factory) New(handler http.Handler) *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true) // the port has already terminated TLS, and passes on no other HTTP/2
	return &http.Server{
		Handler:     f.wrap(handler),
		BaseContext: func(net.Listener) context.Context { return f.Lifetime },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			// conn.Of needs the peer. AuthInfo is left out, because a JSON call must not get its user from a certificate.
			return peer.NewContext(ctx, &peer.Peer{Addr: c.RemoteAddr(), LocalAddr: c.LocalAddr()})
		},
		Protocols: &protocols,
		HTTP2: &http.HTTP2Config{MaxConcurrentStreams: int(min(f.StreamsMax, math.MaxInt32)),
			MaxReadFrameSize: demux.FrameBytesMax, MaxReceiveBufferPerConnection: http2WindowBytes,
			MaxReceiveBufferPerStream: demux.WindowBytes},
		ReadHeaderTimeout: httpHeaderTimeout,
		MaxHeaderBytes:    httpHeaderBytesMax,
		ConnState:         endRequest,
		ErrorLog:          log.New(lineWriter{f.Log}, "", 0),
	}
}

// wrap adds what every HTTP handler needs. It sets Request.TLS, and puts write deadlines on the responses to clients,
// but not on those to peers. If the connection limit allows, it protects the connection from being closed to make space
// for a new one. It also counts the request, so that admission.Gateway.Stop can wait for it. The earlier Gateway.Drain
// does not wait for probes and debug pages, because probes retry.
func (f *Factory) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.Admission.Pages.Enter()
		defer f.Admission.Pages.Leave()
		if c := conn.Of(r.Context()); c != nil {
			running := c.BeginRequest()
			defer c.EndRequest()
			c.Uploading.Store(r.ProtoMajor == 1 && r.ContentLength != 0)
			if state := c.TLS(); state != nil {
				r = r.WithContext(r.Context()) // copies r, which a handler must not modify
				r.TLS = state
			}
			if c.Kind() != nil { // a client's connection, not a peer's
				paced := &pacedWriter{ResponseWriter: w, pace: f.Pace, conn: c, http2: r.ProtoMajor == 2}
				defer paced.finish()
				w = paced
			}
			if running > 1 { // the memory charged for the connection covers only one request
				session := f.Admission.Session(r.Context())
				if session.Charge(&f.Admission.Limits.HTTP2) != nil {
					http.Error(w, "etcdserver: too many requests", http.StatusTooManyRequests)
					return
				}
				defer session.Leave(&f.Admission.Limits.HTTP2)
			}
		}
		switch {
		case r.ProtoMajor == 2 && conn.IsGRPC(r.Header.Get("Content-Type")):
			refuseGRPC(w)
		case f.Lifetime.Err() == nil:
			next.ServeHTTP(w, r)
		}
	})
}

// refuseGRPC rejects a gRPC call on a port that serves only HTTP. It also sends GOAWAY, so that the client connects
// again, perhaps to another address.
func refuseGRPC(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Connection", "close")
	h.Set("Content-Type", "application/grpc")
	h.Set("Grpc-Status", strconv.Itoa(int(codes.Unavailable)))
	h.Set("Grpc-Message", "this port serves HTTP only; gRPC needs its own connection to --listen-client-urls")
}

// endRequest is the server's ConnState hook. It acts when net/http keeps a connection open after a response, and runs
// in that connection's goroutine. If a handler has interrupted the read of an HTTP/1.1 request body (Conn.Spent),
// endRequest closes the connection, which could not carry another request but would still count against the connection
// limit.
func endRequest(accepted net.Conn, state http.ConnState) {
	c := conn.At(accepted.RemoteAddr())
	if c == nil || state != http.StateIdle {
		return
	}
	c.Uploading.Store(false)
	if c.Spent.Load() {
		c.Linger()
	}
}

// lineWriter logs net/http's messages about individual connections at the debug level, so that clients that send
// garbage cannot fill the log.
type lineWriter struct{ to zerolog.Logger }

// Write implements io.Writer.
func (w lineWriter) Write(p []byte) (int, error) {
	w.to.Debug().Str("detail", string(p)).Msg("http connection")
	return len(p), nil
}
