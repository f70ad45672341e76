package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/gateway"
	"troupe/leaseactor"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/transport"
	"troupe/raftactor/transport/peerapi"
	"troupe/storeactor"
	"troupe/watchactor"
)

// Troupe is the actors of one member, wired together and running, without the gateway in front of them. A simulation
// drives it directly; Run puts the gateway on top.
type Troupe struct {
	System   *actors.System
	Raft     *raftactor.Client
	Store    *storeactor.Client
	Watch    *watchactor.Client
	Leases   *leaseactor.Client
	Auth     *authactor.Client
	Care     *storeactor.Caretaker
	Versions *raftactor.Versions
	Registry *prometheus.Registry
	// Meta is the identity of member and cluster.
	Meta raftactor.LogMeta

	transport    *transport.Transport
	tls          tlsSets
	tokens       authactor.TokenOptions
	audit        *audit.Log // nil without --audit-log
	peerHTTP     *http.Client
	peerVersions peerVersions
	// learnerRoles maps the ID of a learner to the role that it last reported.
	learnerRoles sync.Map
	// restarted says that the member has run on this data directory before.
	restarted bool
	// dataChecked says that the data of a restarted member has passed the checks at start.
	dataChecked atomic.Bool
	// edge is nil until Run has made the gateway.
	edge atomic.Pointer[gateway.Server]
	// failed holds the first reason why the member cannot go on.
	failed chan error

	cfg   Config
	log   zerolog.Logger
	file  storeactor.File
	timer timer
	peers *peerapi.Client
}

// Assemble opens the data directory and starts the actors. The order of starting is the reverse of who tells whom: the
// store before raft, which makes it move; hub, auth and lease before raft too, because the store tells them from its
// first turn on. On an error everything that was started has been stopped and the directory is closed.
func Assemble(cfg Config, seams Seams) (*Troupe, error) {
	return assemble(context.Background(), cfg, seams)
}

// assemble is Assemble with a context that ends a new member's search for its cluster.
func assemble(ctx context.Context, cfg Config, seams Seams) (*Troupe, error) {
	seams = seams.withDefaults(&cfg)
	t := &Troupe{
		System: seams.system(cfg.Name), Registry: seams.Registry, cfg: cfg, log: seams.Log, failed: make(chan error, 1),
	}
	f, err := t.open(ctx, seams)
	if err != nil {
		if t.audit != nil {
			err = errors.Join(err, actors.StopInOrder(context.Background(), t.phases(), t.log))
		}
		return nil, err
	}
	t.Meta, t.file, t.restarted = f.meta, f.file, f.begun()
	l := &links{}
	l.alarms = &alarmRaiser{member: f.meta.Member, raft: l.bound, timer: &t.timer,
		note: func(id proto.RequestID) { t.Store.NoteQuotaRaise(id) }}
	if err := t.spawn(f, l, seams); err != nil {
		l.abandon()
		return nil, errors.Join(err, t.stopActors(context.Background()), f.close())
	}
	return t, nil
}

// open opens the files that flags name and then the data directory, which a mistake in a flag thus leaves untouched.
func (t *Troupe) open(ctx context.Context, seams Seams) (*files, error) {
	err := t.prepareAuth()
	if err != nil {
		return nil, err
	}
	if t.tls, err = loadTLS(&t.cfg, seams); err != nil {
		return nil, t.cfg.markTLS(err)
	}
	t.peerHTTP = transport.NewHTTPClient(t.cfg.dialConfig(t.tls.peer))
	t.peers = peerapi.NewClient(t.peerHTTP)
	f, err := openFiles(&t.cfg, seams, t.planner(ctx, seams))
	if err != nil || seams.Simulation != nil {
		return f, t.markReplaceable(ctx, err)
	}
	if err := t.checkRestoredAlone(ctx, f); err != nil {
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

func (t *Troupe) spawn(f *files, l *links, seams Seams) error {
	cfg := &t.cfg
	times, err := gateway.NewRequestTimes(t.Registry)
	if err != nil {
		return err
	}
	t.timer = timer{t.System.Clock(), times}
	t.Store, err = storeactor.Spawn(t.System, storeactor.Config{
		File: f.file, Restored: f.restored, Log: seams.CommitLog(l), Notify: seams.Simulation.notify(l.notify()),
		LoadAuth:    authactor.LoadPolicy,
		LeaseTTLMin: cfg.leaseTTLMin(), QuotaBytes: cfg.QuotaBytes, SlowApply: cfg.WarningApplyDuration,
		CheckpointInterval: cfg.BatchInterval, CheckpointWrites: cfg.BatchLimit,
		CompactionBatch: cfg.CompactionBatchLimit, CompactionPause: cfg.CompactionSleep,
		UnwrittenBytes: cfg.memory.Unwritten, Work: seams.Work, Metrics: t.Registry, Logger: t.log,
	})
	if err != nil {
		return fmt.Errorf("start the store: %w", err)
	}
	f.restored.View = nil // the store's now
	t.Watch, err = watchactor.Spawn(t.System, watchactor.Config{
		History: history{t.Store}, MaxRequestBytes: cfg.requestBytes(), ProgressInterval: cfg.WatchProgressInterval,
		OutboxTotalBytes: cfg.memory.WatchRings, QueueBytes: cfg.memory.WatchQueues,
		Random: seams.Random, Metrics: t.Registry, Log: t.log,
	})
	if err != nil {
		return fmt.Errorf("start the watch hub: %w", err)
	}
	l.hub = t.Watch
	if err := t.spawnAuth(l); err != nil {
		return err
	}
	if err := t.spawnLeases(l, seams); err != nil {
		return err
	}
	if seams.Simulation == nil {
		if err := t.newTransport(f.plan.Members, l); err != nil {
			return err
		}
	}
	if err := t.spawnRaft(f, l, seams); err != nil {
		return err
	}
	if err := t.spawnCaretaker(); err != nil {
		return err
	}
	t.Versions, err = t.Raft.SpawnVersions(t.System, raftactor.VersionsConfig{
		Membership: t.Membership, Member: t.Meta.Member, Version: CompatibleVersion,
		ServerVersion: seams.Simulation.peerVersion(t.peerVersions.of),
		EndInterval:   cfg.DowngradeCheckTime, Raft: timedRaft{t.Raft, t.timer}, Logger: t.log,
	})
	return err
}

func (t *Troupe) spawnRaft(f *files, l *links, seams Seams) error {
	cfg := &t.cfg
	var err error
	t.Raft, err = raftactor.Spawn(t.System, seams.Simulation.raftConfig(l, raftactor.Config{
		Meta: f.meta, Disk: seams.Disk, Log: f.log, SnapDir: f.snapDir, Recovered: f.recovered,
		Bootstrap: f.plan.Members, Joining: f.plan.Joining,
		AppliedAtStart: f.restored.Index, Membership: f.restored.Membership,
		ElectionTicks: cfg.electionTicks(), HeartbeatTicks: 1, TickInterval: cfg.Heartbeat,
		NoPreVote: !cfg.PreVote, Patient: !cfg.ElectionTickAdvance, MaxLearners: noneIsNegative(cfg.MaxLearners),
		NoStrictReconfig: !cfg.StrictReconfigCheck, NoFastFailover: !cfg.FastFailover,
		SnapshotCount: cfg.SnapshotCount, CatchUpEntries: cfg.CatchUpEntries, RequestTimeout: cfg.requestTimeout(),
		SegmentsKept: kept(cfg.MaxWALs), SnapFilesKept: kept(cfg.MaxSnapshots), Memory: cfg.memory.Raft(),
		MaxRequestBytes: cfg.MaxRequestBytes, Version: CompatibleVersion, PriorityRequest: cfg.PriorityRequest,
		Machine: seams.Machine(t.Store), Database: database{t.Store}, Peers: t.transport, Expelled: t.fail,
		AskLearner:   t.learnerAsker(),
		DatabaseFull: func() bool { return t.Store.FileStatus().Full() },
		Logger:       t.log, Metrics: t.Registry,
		Bind: func(c *raftactor.Client) {
			l.bind(c)
			t.transport.Bind(c)
		},
	}))
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	f.log = nil // the wal actor's now
	return nil
}

// Membership is the published membership.
func (t *Troupe) Membership() *proto.Membership { return t.Store.State().Membership }

// Stop stops the actors in order and closes the file. The order and its reasons are in phases.go.
func (t *Troupe) Stop(ctx context.Context) error {
	return errors.Join(t.stopActors(ctx), t.file.Close())
}

func (t *Troupe) stopActors(ctx context.Context) error {
	defer t.peerHTTP.CloseIdleConnections()
	return actors.StopInOrder(ctx, t.phases(), t.log)
}

// noneIsNegative turns a flag's "0 means none" into raftactor's negative number.
func noneIsNegative(n int) int {
	if n == 0 {
		return -1
	}
	return n
}

// kept turns the flags' "0 keeps all" into raftactor's negative number.
func kept(files int) int { return noneIsNegative(files) }
