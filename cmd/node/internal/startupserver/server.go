// Package startupserver serves a member's ports while the member has no data that it may serve. Peers that search for a
// cluster with --initial-cluster-state=auto get responses. Liveness probes succeed, and other health probes fail with a
// text that states what the member waits for. gRPC clients are disconnected, so that they use the other members.
package startupserver

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/member"
	"troupe/gateway/conn"
)

const (
	// callerLifetime is how long Caller keeps reporting the sender of a raft request. A running member redials its peers
	// several times a second.
	callerLifetime = 5 * time.Second
	// requestTimeout bounds a whole request. A connection is never reused for a second request.
	requestTimeout = 30 * time.Second
	headerBytesMax = 64 << 10
	callerBytesMax = 256
	// connectionsMax bounds the open connections of all ports together.
	connectionsMax = 1024
)

// Withheld is the prefix of Member.Waiting's result if the member has data, but must not serve it.
const Withheld = member.NotServing

// Member is the member actor.
type Member interface {
	Respond(context.Context, autobootstrap.Question) (*autobootstrap.Response, error)
	// Waiting returns a description of what the member waits for.
	Waiting() string
}

// Server serves the ports of a member whose start is delayed. It is safe for concurrent use, except for Close.
type Server struct {
	conns   conn.Set
	ports   []*conn.Port
	serving sync.WaitGroup
	call    atomic.Pointer[call]
}

// call records the sender's peer URLs and the time of a raft request.
type call struct {
	from string
	at   time.Time
}

// session is a conn.Session that keeps no state.
type session struct{}

func (session) EndStreams()    {}
func (session) Streams() int64 { return 0 }
func (session) Calls() int64   { return 0 }
func (session) Crowded() bool  { return false }
func (session) Closed()        {}

// New returns a Server that serves no ports yet.
func New() *Server {
	return &Server{conns: conn.Set{NewSession: func(*conn.Conn) conn.Session { return session{} }}}
}

// Caller returns the peer URL of a member that has sent a raft request within the last callerLifetime, or "".
func (l *Server) Caller() string {
	if c := l.call.Load(); c != nil && time.Since(c.at) < callerLifetime {
		return c.from
	}
	return ""
}

// ServePeers serves a peer port until Close. The listener may be marked by gateway.WithTLS.
func (l *Server) ServePeers(listener net.Listener, m Member) {
	mux := http.NewServeMux()
	mux.Handle(autobootstrap.Path, autobootstrap.Handler(m.Respond))
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if from := r.Header.Get("X-PeerURLs"); from != "" {
			l.call.Store(&call{from[:min(len(from), callerBytesMax)], time.Now()})
			// Without this header, the caller would report that the URL does not lead to a peer port.
			w.Header().Set("X-Etcd-Cluster-ID", r.Header.Get("X-Etcd-Cluster-ID"))
		}
		w.Header().Set("X-Troupe", "1") // shows a caller with HTTP_PROXY that a direct connection reaches the peer
		http.Error(w, "this member waits; its /readyz says why", http.StatusServiceUnavailable)
	})
	l.serve(listener, mux)
}

// ServeProbes serves health probes and metrics on a port other than a peer port, until Close.
func (l *Server) ServeProbes(listener net.Listener, m Member, metrics prometheus.Gatherer) {
	alive := func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok\n") }
	mux := http.NewServeMux()
	mux.HandleFunc("/livez", alive)
	mux.HandleFunc("/livez/", alive)
	mux.Handle("/metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{}))
	mux.HandleFunc("/health", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("serializable") == "true" { // the liveness probe of older installers
			_, _ = io.WriteString(w, `{"health":"true","reason":""}`)
			return
		}
		quoted, _ := json.Marshal(status(m)) // strings always encode
		http.Error(w, `{"health":"false","reason":`+string(quoted)+`}`, http.StatusServiceUnavailable)
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, status(m), http.StatusServiceUnavailable)
	})
	l.serve(listener, mux)
}

func status(m Member) string {
	reason := m.Waiting()
	if strings.HasPrefix(reason, Withheld) {
		return reason
	}
	return "this member has no data yet: " + reason
}

func (l *Server) serve(listener net.Listener, handler http.Handler) {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true) // conn.Port has already terminated TLS
	server := &http.Server{Protocols: &protocols, ReadTimeout: requestTimeout, WriteTimeout: requestTimeout,
		MaxHeaderBytes: headerBytesMax, ErrorLog: log.New(io.Discard, "", 0), Handler: handler}
	server.SetKeepAlivesEnabled(false)
	port := l.conns.NewPort(listener, conn.PortConfig{HTTP: server,
		Accepted: func(*conn.Conn) bool { return l.conns.Len() <= connectionsMax }})
	l.ports = append(l.ports, port)
	// The error can be dropped. A broken listener fails again for the member's real server, which reports the error.
	l.serving.Go(func() { _ = port.Serve() })
}

// Close closes the listeners and all connections.
func (l *Server) Close() {
	for _, port := range l.ports {
		port.Close()
	}
	l.conns.Close()
	l.serving.Wait()
}
