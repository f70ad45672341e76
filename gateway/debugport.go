package gateway

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"troupe/gateway/internal/clusterview"
	"troupe/gateway/internal/conn"
)

// debugPort serves the debug pages and Introspect on ports of their own (--debug-listen-urls). Unlike the client ports
// they stay open while the member drains: that is when one wants to look.
type debugPort struct {
	server *Server
	grpc   *grpc.Server
	pages  *http.Server
	// clients is what /debug/clients shows, watchers whose the watch streams are.
	clients  clientsLook
	watchers watchers
	// cluster is what /debug/cluster shows, on any port. It is nil without Config.Peers.
	cluster *clusterview.Sampler
	// limit bounds the connections, apart from those of the client ports: when these are flooded one wants to look.
	limit conn.Limit
}

func newDebugPort(s *Server) *debugPort {
	p := &debugPort{server: s, grpc: grpc.NewServer(append(s.options(), grpc.WaitForHandlers(true))...),
		pages: s.httpServer(s.debugMux()), cluster: s.newClusterSampler()}
	p.limit = conn.Limit{Name: "debug_connection", Max: debugConnectionsMax, Evicting: s.logIdleEvicted,
		Rejected: prometheus.NewCounter(prometheus.CounterOpts{Name: "troupe_debug_connections_rejected_total",
			Help: "Connections refused on --debug-listen-urls."})}
	s.cfg.Registry.MustRegister(p.limit.Rejected)
	s.registerIntrospect(p.grpc)
	return p
}

// cut closes the ports and all their connections and waits for the calls.
func (p *debugPort) cut() {
	p.grpc.Stop()
	_ = p.pages.Close()
}
