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
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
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
	t.Meta, t.file, t.restarted = f.Meta, f.File, f.Begun()
	l := &links{}
	l.alarms = &alarmRaiser{member: f.Meta.Member, raft: l.bound, timer: &t.timer,
		note: func(id proto.RequestID) { t.Store.NoteQuotaRaise(id) }}
	if err := t.spawn(f, l, seams); err != nil {
		l.abandon()
		return nil, errors.Join(err, t.stopActors(context.Background()), f.Close())
	}
	return t, nil
}

// open opens the files that flags name and then the data directory, which a mistake in a flag thus leaves untouched.
func (t *Troupe) open(ctx context.Context, seams Seams) (*datafiles.Files, error) {
	err := t.prepareAuth()
	if err != nil {
		return nil, err
	}
	if t.tls, err = loadTLS(&t.cfg, seams); err != nil {
		return nil, config.MarkTLS(&t.cfg, err)
	}
	t.peerHTTP = transport.NewHTTPClient(dialConfig(&t.cfg, t.tls.peer))
	t.peers = peerapi.NewClient(t.peerHTTP)
	f, err := datafiles.Open(&t.cfg, seams.files(), t.planner(ctx, seams))
	if err != nil || seams.Simulation != nil {
		return f, datafiles.MarkReplaceable(ctx, &t.cfg, t.peers, err)
	}
	if err := f.CheckRestoredAlone(ctx, t.peers); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (t *Troupe) spawn(f *datafiles.Files, l *links, seams Seams) error {
	cfg := &t.cfg
	times, err := gateway.NewRequestTimes(t.Registry)
	if err != nil {
		return err
	}
	t.timer = timer{t.System.Clock(), times}
	t.Store, err = storeactor.Spawn(t.System, storeactor.Config{
		File: f.File, Restored: f.Restored, Log: seams.CommitLog(l), Notify: seams.Simulation.notify(l.notify()),
		LoadAuth:    authactor.LoadPolicy,
		LeaseTTLMin: config.LeaseTTLMin(cfg), QuotaBytes: cfg.QuotaBytes, SlowApply: cfg.WarningApplyDuration,
		CheckpointInterval: cfg.BatchInterval, CheckpointWrites: cfg.BatchLimit,
		CompactionBatch: cfg.CompactionBatchLimit, CompactionPause: cfg.CompactionSleep,
		UnwrittenBytes: seams.memory.Unwritten, Work: seams.Work, Metrics: t.Registry, Logger: t.log,
	})
	if err != nil {
		return fmt.Errorf("start the store: %w", err)
	}
	f.Restored.View = nil // the store's now
	t.Watch, err = watchactor.Spawn(t.System, watchactor.Config{
		History: history{t.Store}, MaxRequestBytes: config.RequestBytes(cfg), ProgressInterval: cfg.WatchProgressInterval,
		OutboxTotalBytes: seams.memory.WatchRings, QueueBytes: seams.memory.WatchQueues,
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
		if err := t.newTransport(f.Plan.Members, l); err != nil {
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

func (t *Troupe) spawnRaft(f *datafiles.Files, l *links, seams Seams) error {
	cfg := &t.cfg
	var err error
	t.Raft, err = raftactor.Spawn(t.System, seams.Simulation.raftConfig(l, raftactor.Config{
		Meta: f.Meta, Disk: seams.Disk, Log: f.Log, SnapDir: f.SnapDir, Recovered: f.Recovered,
		Bootstrap: f.Plan.Members, Joining: f.Plan.Joining,
		AppliedAtStart: f.Restored.Index, Membership: f.Restored.Membership,
		ElectionTicks: config.ElectionTicks(cfg), HeartbeatTicks: 1, TickInterval: cfg.Heartbeat,
		NoPreVote: !cfg.PreVote, Patient: !cfg.ElectionTickAdvance, MaxLearners: noneIsNegative(cfg.MaxLearners),
		NoStrictReconfig: !cfg.StrictReconfigCheck, NoFastFailover: !cfg.FastFailover,
		SnapshotCount: cfg.SnapshotCount, CatchUpEntries: cfg.CatchUpEntries, RequestTimeout: config.RequestTimeout(cfg),
		SegmentsKept: kept(cfg.MaxWALs), SnapFilesKept: kept(cfg.MaxSnapshots), Memory: seams.memory.Raft(),
		MaxRequestBytes: cfg.MaxRequestBytes, Version: CompatibleVersion, PriorityRequest: cfg.PriorityRequest,
		Machine: seams.Machine(t.Store), Database: database{t.Store}, Peers: t.transport, Expelled: t.fail,
		AskLearner:   t.learnerAsker(),
		DatabaseFull: func() bool { return t.Store.FileStatus().Full() },
		CatchUpBytes: config.WALCatchUpBytes(cfg), DatabaseBytes: func() int64 { return t.Store.Sizes().Total },
		Logger: t.log, Metrics: t.Registry,
		Bind: func(c *raftactor.Client) {
			l.bind(c)
			t.transport.Bind(c)
		},
	}))
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	f.Log = nil // the wal actor's now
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
