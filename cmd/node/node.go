// Package node puts a member together: it opens the data directory, starts the actors in an order with reasons,
// connects them, puts the gateway in front, and takes all of it down again in the reverse order. It is the only place
// that knows all rooms; it has no behaviour of its own.
package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/client_golang/prometheus"

	"troupe/cmd/node/internal/certs"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/cmd/node/internal/process"
	"troupe/cmd/node/internal/sockets"
	"troupe/gateway"
)

// Run runs a member until ctx ends or it fails. A context that ends is a clean stop: the answer is nil then. The
// configuration must be valid (Config.Validate).
func Run(ctx context.Context, cfg Config, seams Seams) error {
	config.LogConfiguration(seams.Log, &cfg)
	if seams.SharedProcess {
		seams.memory = process.BudgetFor(debug.SetMemoryLimit(-1))
	} else {
		process.TuneTimers(&seams.Log)
		seams.memory = process.TuneMemory(&seams.Log, memlimit.FromCgroup)
		tuning, endTuning := context.WithCancel(context.Background())
		defer endTuning()
		process.GiveMemoryBack(tuning)
	}
	if seams.Disk == nil {
		if err := datafiles.CheckAccess(&cfg); err != nil {
			return err
		}
	}
	bound, err := sockets.Listen(&cfg)
	if err != nil {
		return err
	}
	seams = seams.withDefaults(&cfg)
	countLostLines(seams)
	seams.Registry.MustRegister(config.SettingsGauge(&cfg))
	t, err := assemble(ctx, cfg, seams)
	if err != nil {
		return errors.Join(ignoreEnd(ctx, err), bound.Close())
	}
	edge, err := newGateway(t, seams)
	if err != nil {
		return errors.Join(err, t.Stop(context.Background()), bound.Close())
	}
	t.edge.Store(edge)
	t.serveAll(edge, bound)
	err = t.run(ctx, func() {
		edge.SetReady()
		if !seams.SharedProcess {
			process.ForgetStart()
		}
		logServing(seams.Log, t, bound)
		seams.Ready()
	})
	return t.shutDown(ctx, edge, err)
}

// countLostLines shows at /metrics how much of the log was lost because an output is too slow or fails.
func countLostLines(seams Seams) {
	if seams.LogDropped == nil {
		return
	}
	seams.Registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "troupe_log_lines_dropped_total", Help: "Lines of the log that an output, too slow or failing, has lost.",
	}, func() float64 { return float64(seams.LogDropped()) }))
}

// run makes the member known to the cluster, calls ready, and waits until ctx ends (nil) or the member fails.
func (t *Troupe) run(ctx context.Context, ready func()) error {
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	go t.peerVersions.run(running, t)
	go t.tls.client.Watch(running)
	go t.tls.peer.Watch(running)
	beginBackups := t.scheduleBackups(running)
	joined := make(chan error, 1)
	go func() { joined <- t.prepare(running) }()
	for {
		select {
		case err := <-joined:
			if err != nil {
				return ignoreEnd(ctx, err)
			}
			t.Store.AdoptAlarm(t.Meta.Member)
			t.warnOfUnusedRole()
			ready()
			beginBackups()
			go t.runHashChecks(running)
		case err := <-t.failed:
			return err
		case <-ctx.Done():
			return nil
		}
	}
}

// prepare does what must be done before clients are served.
func (t *Troupe) prepare(ctx context.Context) error {
	if t.restarted {
		for _, m := range t.Membership().Members {
			if m.ID == t.Meta.Member {
				config.WarnOfStoredPeerURLs(&t.cfg, t.log, m)
			}
		}
		if err := t.checkHashAtStart(ctx); err != nil {
			return markInconsistent(err)
		}
		t.dataChecked.Store(true)
	}
	if err := t.join(ctx); err != nil {
		return err
	}
	config.WarnOfOtherCluster(&t.cfg, t.log, t.Membership())
	t.defragmentAtStart(ctx)
	return nil
}

// ignoreEnd is nil for an error that only says that ctx has ended.
func ignoreEnd(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// newGateway puts the gateway in front of the actors.
func newGateway(t *Troupe, seams Seams) (*gateway.Server, error) {
	c := &t.cfg
	return gateway.New(gateway.Config{
		Member: t.Meta.Member, Cluster: t.Meta.Cluster,
		Versions: gateway.Versions{Server: CompatibleVersion, Troupe: Version},
		Raft:     t.forwardingRaft(),
		Store:    gateway.StoreRoom(t.Store), Watch: gateway.WatchRoom(t.Watch), Leases: t.forwardingLeases(),
		Auth: t.Auth, Audit: t.auditor(), CertAuth: c.ClientTLS.ClientCertAuth,
		Actors: t.System, Registry: t.Registry, Log: t.log,
		RequestBytesMax: config.RequestBytes(c), TxnOpsMax: c.MaxTxnOps, QuotaBytes: c.QuotaBytes,
		ConcurrentStreamsMax: c.MaxConcurrentStreams, AnswerBytesMax: seams.memory.Gateway,
		KeepaliveMinTime: c.KeepaliveMinTime, KeepaliveInterval: c.KeepaliveInterval,
		KeepaliveTimeout: c.KeepaliveTimeout, SlowRequest: c.WarningUnaryDuration, ElectionTimeout: c.Election,
		RequestTimes: t.timer.times, ExtensiveMetrics: c.ExtensiveMetrics, Profiling: c.EnablePprof,
		LogLevel:       seams.LogLevel,
		DebugElsewhere: len(c.ListenDebugURLs) > 0, NoJSON: !c.EnableGRPCGateway, Hosts: c.HostWhitelist, Origins: c.CORS,
		PagesElsewhere: len(c.ListenClientHTTPURLs) > 0, Features: c.Features,
		StopServingOnDefragment: c.StopServingOnDefragment,
		LearnerByDefault:        c.Learner.ByDefault, ReadOnlyLearner: config.ReadOnly(c.Learner),
		Peers: t.peers, Reporter: localMember{t},
		RequestTimeout: config.RequestTimeout(c), SyncingVote: t.Raft.SyncingVote,
		LeaderHasSpace: (&leaderSpace{t: t}).available,
		MayServeAlone:  t.mayServeAlone, PeerApplied: t.peerApplied,
		ProbeQuorum: true, HideLearner: config.AwaitsPromotion(c.Learner),
		// A member that joins does not know the voters yet.
		HoldConnections: t.hasOtherVoters() || !t.restarted && c.InitialClusterState == "existing",
	})
}

// serveAll serves every socket in its own goroutine; a failure of one ends the member.
func (t *Troupe) serveAll(edge *gateway.Server, bound *sockets.Listeners) {
	serve := func(l net.Listener, with func(net.Listener) error) {
		go func() {
			if err := with(l); err != nil {
				t.fail(fmt.Errorf("serve %s: %w", l.Addr(), err))
			}
		}()
	}
	peerAPI, peers := t.peerHandler(), t.tls.peer.NewAcceptor(certs.PeerPort)
	for _, s := range bound.Peers {
		serve(s.Listener, func(l net.Listener) error {
			if s.Secure {
				return t.transport.ServeTLS(l, peers, peerAPI)
			}
			return t.transport.Serve(l, peerAPI)
		})
	}
	serveGroup := func(group []*sockets.Socket, h gateway.Handshaker, with func(net.Listener) error) {
		for _, s := range group {
			l := s.Listener
			if s.Secure {
				l = gateway.WithTLS(l, h, s.Plain)
			}
			serve(l, with)
		}
	}
	clients := t.tls.client.NewAcceptor(certs.ClientPort)
	serveGroup(bound.Clients, clients, edge.ServeClients)
	serveGroup(bound.Pages, clients, edge.ServePages)
	serveGroup(bound.Metrics, t.tls.client.NewAcceptor(certs.MetricsPort), edge.ServeMetrics)
	serveGroup(bound.Debug, t.tls.client.NewAcceptor(certs.DebugPort), edge.ServeDebug)
}
