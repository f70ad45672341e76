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

// LogLevel is how the level of the log is read and changed while the process runs. Its methods may be called by any
// goroutine.
type LogLevel interface {
	// Level is the name of the level.
	Level() string
	// SetLevel changes it; an unknown name is an error that lists the known ones, and changes nothing.
	SetLevel(name string) error
}

// Backup is what the routes under /backup need of the continuous backup.
type Backup interface {
	// Report never waits.
	Report() backuphealth.Report
	// TakeBase returns once a base that began after the call is complete.
	TakeBase(ctx context.Context) (backuphealth.Base, error)
}

// setUpPages makes the servers of the debug and metrics ports, and adds Introspect to the client port.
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

// clientMux serves HTTP/1.1 on the client port: health, metrics, the JSON gateway and, unless they have a port of their
// own, the debug pages.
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
