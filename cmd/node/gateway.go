package node

import (
	"fmt"
	"net"

	"troupe/cmd/node/internal/certs"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/peers"
	"troupe/cmd/node/internal/process"
	"troupe/cmd/node/internal/sockets"
	"troupe/gateway"
)

// newGateway creates the gateway, which serves client requests by calling the member's actors.
func newGateway(t *Troupe, seams Seams, memory gateway.Memory) (*gateway.Server, error) {
	c := &t.cfg
	space := &peers.LeaderSpace{Client: t.peers, Cluster: t.Meta.Cluster, Status: t.Raft.Status, Membership: t.Membership}
	var backup gateway.Backup
	if t.archive != nil {
		backup = t.archive
	}
	var auditor gateway.Auditor
	if t.audit != nil {
		auditor = t.audit
	}
	edge, err := gateway.New(gateway.Config{
		Member: t.Meta.Member, Cluster: t.Meta.Cluster,
		Versions: gateway.Versions{Server: CompatibleVersion, Troupe: Version},
		Raft:     t.forwardingRaft(),
		Store:    gateway.AdaptStore(t.Store), Watch: gateway.AdaptWatch(t.Watch), Leases: t.forwardingLeases(),
		Auth: t.Auth, Audit: auditor, CertAuth: c.ClientTLS.ClientCertAuth,
		Actors: t.System, Registry: t.Registry, Log: t.log,
		RequestBytesMax: config.RequestBytes(c), TxnOpsMax: c.MaxTxnOps, QuotaBytes: c.QuotaBytes,
		ConcurrentStreamsMax: c.MaxConcurrentStreams, Memory: memory, Queues: t.queues,
		KeepaliveMinTime: c.KeepaliveMinTime, KeepaliveInterval: c.KeepaliveInterval,
		KeepaliveTimeout: c.KeepaliveTimeout, SlowRequest: c.WarningUnaryDuration, ElectionTimeout: c.Election,
		RequestTimes: t.own.times, ExtensiveMetrics: c.ExtensiveMetrics, Profiling: c.EnablePprof,
		LogLevel: seams.LogLevel, Tracing: tracing(c),
		DebugElsewhere: len(c.ListenDebugURLs) > 0, NoJSON: !c.EnableGRPCGateway, Hosts: c.HostWhitelist, Origins: c.CORS,
		PagesElsewhere: len(c.ListenClientHTTPURLs) > 0, Features: c.Features,
		StopServingOnDefragment: c.StopServingOnDefragment,
		LearnerByDefault:        c.Learner.ByDefault, ReadOnlyLearner: config.ReadOnly(c.Learner),
		Peers: t.peers, PeerVersions: t.peerVersions().Poll, Reporter: localMember{t}, Archive: backup,
		RequestTimeout: config.RequestTimeout(c), Serving: t.Serving,
		LeaderHasSpace: space.Available, CannotDialLeader: t.cannotDialLeader, RevisionTimes: t.Care.RevisionTimes,
		// HoldConnections makes clients use other members while this one catches up. A joining member needs that too, but
		// hasOtherVoters is false for it until it has received the membership.
		HoldConnections: t.hasOtherVoters() || !t.restarted && c.InitialClusterState == "existing" ||
			c.InitialClusterState == config.StateAuto && !t.votes(),
	})
	if err == nil {
		t.Store.LimitResponses(edge.ResponseMemory())
	}
	return edge, err
}

func tracing(c *Config) gateway.Tracing {
	if !c.EnableTracing {
		return gateway.Tracing{}
	}
	return gateway.Tracing{Address: c.TracingAddress, ServiceName: c.TracingServiceName, InstanceID: c.TracingInstanceID,
		SamplesPerMillion: c.TracingSamplingRate}
}

func (t *Troupe) cannotDialLeader() bool {
	status := t.Raft.Status()
	if status.Leader == 0 || status.IsLeader() || t.transport == nil {
		return false
	}
	_, reached := t.transport.Reached(status.Leader)
	return !reached
}

// queues returns the number of calls that are waiting outside the actors' mailboxes. The keys of the map name what the
// calls wait for.
func (t *Troupe) queues() map[string]int64 {
	queues := t.Raft.Queues()
	queues["leader_reply"] = t.forwarding.Load()
	queues["renewal"] = int64(t.Leases.Inspect().Waiting)
	queues["handshake_slot"] = t.tls.client.HandshakesWaiting()
	return queues
}

// serveAll serves every socket in its own goroutine. If serving any socket fails, the member stops.
func (t *Troupe) serveAll(edge *gateway.Server, bound *sockets.Listeners) {
	serve := func(l net.Listener, with func(net.Listener) error) {
		go func() {
			if err := with(l); err != nil {
				t.Member.Fail(fmt.Errorf("serve %s: %w", l.Addr(), err))
			}
		}()
	}
	peerAPI, acceptor := edge.WithLoad(t.peerHandler()), t.tls.peer.NewAcceptor(certs.PeerPort)
	for _, s := range bound.Peers {
		serve(s.Listener, func(l net.Listener) error {
			if s.Secure {
				return t.transport.ServeTLS(l, acceptor, peerAPI)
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

// borrowers returns the functions that resize the caches and queues, which may use the memory that clients do not need.
func borrowers(t *Troupe) process.Borrowers {
	return process.Borrowers{Tokens: t.Auth.LimitMemory, WatchRings: t.Watch.LimitMemory,
		ValueCache:      func(bytes int64) int64 { return t.Store.LimitMemory(min(bytes, config.ValueCacheBytes(&t.cfg))) },
		DeletionReserve: t.Store.DeletionReserve,
		Queues: func(budget process.MemoryBudget) {
			t.Store.LimitQueue(budget.Unwritten)
			t.Watch.LimitQueues(budget.WatchQueues)
			t.Raft.LimitMemory(budget.Raft())
		}}
}
