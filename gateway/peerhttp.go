package gateway

import (
	"context"
	"net/http"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// memberInfo implements peerapi.Info.
type memberInfo struct{ s *Server }

func (m memberInfo) Membership() *proto.Membership { return m.s.cfg.Store.State().Membership }

func (m memberInfo) Linearize(ctx context.Context) error { return m.s.linearize(ctx) }

func (m memberInfo) Versions() peerapi.Versions {
	cluster, _ := m.s.api.ClusterVersion()
	return peerapi.Versions{Server: m.s.cfg.Versions.Server, Cluster: cluster, Storage: m.s.cfg.Store.StorageVersion(),
		Troupe: m.s.cfg.Versions.Troupe}
}

// WithLoad adds to the handler of the peer port the route from which other members' /debug/clients reads the load.
func (s *Server) WithLoad(next http.Handler) http.Handler {
	return peerapi.WithLoad(next, s.cfg.Cluster, s.cfg.Member, s.site.Load)
}
