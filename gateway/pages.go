package gateway

import (
	"context"
	"net/http"

	"google.golang.org/grpc"

	"troupe/gateway/conn"
	"troupe/gateway/internal/guard"
	"troupe/gateway/internal/jsonapi"
	"troupe/gateway/internal/pages"
	"troupe/gateway/internal/pages/facts"
	"troupe/proto/backuphealth"
	"troupe/raftactor/transport/peerapi"
)

// LogLevel reads and changes the log level while the process runs. Its methods are safe for concurrent use.
type LogLevel interface {
	// Level returns the name of the current level.
	Level() string
	// SetLevel changes the level. For an unknown name it changes nothing, and returns an error that lists the valid names.
	SetLevel(name string) error
}

// Backup is the part of the continuous backup that the HTTP routes under /backup use.
type Backup interface {
	// Report returns the state of the backup. It never blocks.
	Report() backuphealth.Report
	// TakeBase takes a base backup. It returns once a base backup that began after the call is complete.
	TakeBase(ctx context.Context) (backuphealth.Base, error)
}

// setUpPages creates the servers for the debug and metrics ports. It also registers the Introspect service on the
// client port, unless the debug pages have their own port.
func (s *Server) setUpPages() {
	c, m := &s.cfg, pagesMember{s}
	facts.Register(c.Registry, facts.Config{ID: c.Member, ServerVersion: c.Versions.Server,
		TroupeVersion: c.Versions.Troupe, Features: c.Features, State: m.State, DescriptorLimit: descriptorLimit})
	s.site = pages.New(s.pageLife, pages.Config{ID: c.Member, ClusterID: c.Cluster, Version: c.Versions.Troupe,
		Member: m, Guard: guard.NewPages(s.guard), Registry: c.Registry, Log: c.Log, Peers: c.Peers, Reporter: c.Reporter,
		LogLevel: c.LogLevel, Profiling: c.Profiling, Recorder: s.recorder, RequestTimeout: c.RequestTimeout})

	debugMux, metricsMux := http.NewServeMux(), http.NewServeMux()
	s.site.RegisterDebug(debugMux, true)
	s.site.RegisterMetrics(metricsMux)
	s.scrape = s.http.New(s.site.Restrict(metricsMux))
	options := append(s.sharedOptions(), grpc.WaitForHandlers(true), grpc.InTapHandle(conn.PaceArrivals()))
	s.debugGRPC = grpc.NewServer(options...)
	s.debug = s.http.New(s.access.GuardHost(pages.LeadBrowsers(s.site.Restrict(debugMux))))
	s.site.RegisterIntrospect(s.debugGRPC, s.pageLife.Done())
	if !c.DebugElsewhere {
		s.site.RegisterIntrospect(s.grpc, s.state.StreamLifetime.Done())
		s.site.RegisterIntrospect(s.sharedGRPC, s.state.StreamLifetime.Done())
	}
}

// clientMux returns the HTTP handler of the client port. It serves health checks, metrics and the JSON gateway, and
// also the debug pages unless those have their own port.
func (s *Server) clientMux() (http.Handler, error) {
	mux := http.NewServeMux()
	s.site.RegisterMetrics(mux)
	mux.Handle("/version", peerapi.VersionHandler(memberInfo{s}))
	s.site.RegisterBackup(mux, s.cfg.Archive)
	if !s.cfg.DebugElsewhere {
		s.site.RegisterDebug(mux, false)
	}
	if !s.cfg.NoJSON {
		var err error
		if s.json, err = newJSONGateway(s); err != nil {
			return nil, err
		}
		mux.Handle(jsonapi.Prefix, s.json)
	}
	restricted := s.site.RestrictExcept(mux, pages.IsEtcdDebugRoute)
	if !s.cfg.DebugElsewhere {
		restricted = pages.LeadBrowsers(restricted)
	}
	return jsonapi.RewriteBeta(s.access.GuardHost(s.access.AllowOrigins(restricted))), nil
}
