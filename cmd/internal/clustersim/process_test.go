package clustersim

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/cmd/node"
	lifecycle "troupe/cmd/node/member"
	"troupe/gateway/serving"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disktest"
	"troupe/storeactor"
	"troupe/storeactor/filetest"
)

// jobDelayMax bounds the delay of a job that is not late.
const jobDelayMax = 20 * time.Millisecond

// member is a machine: what outlives a process.
type member struct {
	proto.Member
	joiner   bool
	disk     *disktest.Disk
	database *filetest.ModelFile
	process  *process // the latest, which may be dead
	// retired is set once the member has learned of its removal; it is not started again.
	retired bool
	// refounded says that the member's history is not that of the model, and contradicted that it has stored that.
	refounded, contradicted bool
	// forced is --force-new-cluster.
	forced bool
	// stalledUntil blocks every fsync until then.
	stalledUntil time.Duration
	// syncDelay is added to every fsync until slowUntil.
	syncDelay, slowUntil time.Duration
	// No file can be created until walFullUntil, and the database commits nothing until databaseFullUntil.
	walFullUntil, databaseFullUntil time.Duration
	// fault is this member's part of a diskPlan, and brokenAt when it first met its full or hung disk.
	fault    diskFault
	brokenAt time.Duration
	// led is the last term in which the member was the leader.
	led      proto.Term
	watchers []*watcher
	// served is the highest revision that the member has published while serving.
	served proto.Revision
	// chainList, originFile and memoryFile are the archive actor's files.
	chainList, originFile, memoryFile []byte
	// flags are those of the next start.
	flags backupFlags
	// list is the position of its revocation list in authority.lists.
	list int
	// mountPoint, unless nil, is what the member finds in place of the shared volume.
	mountPoint *volume
	// clockError is how far the machine's wall clock is ahead.
	clockError time.Duration
	// clockBehind is how far the clock of all actors has been set back between starts.
	clockBehind time.Duration
	// quotaBytes is a joiner's --quota-backend-bytes; 0 is the default.
	quotaBytes int64
	// knowsNoSize makes a learner report its role as it does while it installs its first snapshot.
	knowsNoSize bool
	voter
}

// process is one run of a member's program. It is the dispatcher, clock and transport of its actors.
type process struct {
	*member
	w            *world
	troupe       *node.Troupe // nil while it opens its data directory
	startedAt    time.Duration
	dead, paused bool
	serving      bool
	// drained is set when the clients are gone, and stopping when the actors stop.
	drained, stopping bool
	// life is the member actor's state after the last turn.
	life lifecycle.State
	// deferred holds the timers, messages and tasks that came due during a pause.
	deferred []func()
	waiters  []waiter
	turns    int
	// calls are the clients' requests that have no answer yet.
	calls []*call
	// crashIn counts down the disk operations until a crash; 0 means none is planned.
	crashIn int
	// syncFailed entitles the process to exit.
	syncFailed bool
	// receiving is set from the first byte of a leader's snapshot, and installing from its hand-over to the store.
	receiving, installing bool
	installs              int
	checked               *storeactor.State
	members               *proto.Membership
	// timesChecked is when its notes of times were last checked.
	timesChecked time.Duration
	// lastArrival is when the last message sent so far arrives.
	lastArrival time.Duration
	// placed is the number of transfers for placement that the checker has seen this process begin.
	placed       float64
	backupWriter backupWriter
	// searching is the member actor of a process that has started without data, with --initial-cluster-state=auto.
	searching *lifecycle.Client
	// storeFailedAt is when a call to the object store last failed.
	storeFailedAt time.Duration
	// cancelWhenBehind ends the archive's linearizable reads.
	cancelWhenBehind []context.CancelCauseFunc
	// electedAt is when the process last became the leader.
	electedAt time.Duration
	// ledUntil is when it last stepped down.
	ledUntil time.Duration
	// openChange is the index of an uncommitted membership change in its log, or 0.
	openChange uint64
	// reachedBy is the last removed leader that had the time to tell this process of its removal.
	reachedBy proto.MemberID
	proposals proposalWatch
	raft      raftState
	// gathered are the messages that wait in the transport, by their receiver.
	gathered map[*process][]*raftpb.Message
	// old says that the process stands for a version that knows no marked proposals.
	old bool
	// In crash runs, ready is set once raft has been ready, and batchEnds has the last index of each unpublished batch.
	ready     bool
	batchEnds []proto.Index
	withdrawal
}

type waiter struct {
	task      *task
	condition func() bool
}

// start runs the member's program, unless it is running or retired.
func (w *world) start(m *member) {
	if m.retired || m.staysDown() || m.process != nil && !m.process.dead {
		return
	}
	p := &process{member: m, w: w, startedAt: w.now(), proposals: newProposalWatch(),
		gathered: map[*process][]*raftpb.Message{}}
	p.old = w.failovers != nil && w.failovers.mixed && w.oneIn(2)
	m.process = p
	w.note("start", m)
	switch {
	case m.refounded:
		w.spawn(p, p.mainRefounded)
	case w.accidents != nil:
		w.spawn(p, p.mainAmongAccidents)
	case w.forming != nil:
		w.spawn(p, p.mainWithAuto)
	default:
		w.spawn(p, p.main)
	}
}

// main does what node.Run does, without sockets and gateway.
func (p *process) main() {
	w, cfg := p.w, p.w.cfg
	if cfg.Name = p.Name; p.joiner {
		cfg.InitialClusterState, cfg.Learner = "existing", w.learner
		cfg.QuotaBytes = p.quotaBytes
	}
	cfg.LeaderPriority = w.priorities[p.ID-1]
	p.applyBackupFlags(&cfg)
	p.applyRevocationList(&cfg)
	var err error
	p.troupe, err = node.Assemble(cfg, node.Seams{
		Log: p.w.logger(p.Name), Clock: p, Dispatcher: p, Disk: slowDisk{p.disk, p}, OpenFile: p.openDamageable,
		Random: w.random.Float64, CommitLog: w.wrapCommitLog,
		Fatal: func(_ string, reason any, stack []byte) {
			if !p.exitsForFailedSync() {
				w.panicked(reason, stack)
			}
		},
		Machine: func(m raftactor.Machine) raftactor.Machine { return recorder{p, p.observeApplies(m)} },
		Simulation: &node.Simulation{
			Identity: raftactor.LogMeta{Member: p.ID, Cluster: 1}, Members: slices.Clone(w.initialMembers),
			Transport: p, AskLearner: p.askLearner, FailStop: p.failStop, InspectSnapshot: p.inspectSnapshot,
			Notify: p.wrapNotify, ReadIndex: w.wrapLeaseRound, Backup: p.wireBackup, Peer: p.reachable,
			StoreConfig: p.limitStore, LeaseCheckpointInterval: w.mix.checkpointInterval, Compare: p.compareData,
			Store: bucketClient{p},
		},
	})
	if err != nil && p.exitsForFailedSync() {
		return
	}
	if errors.Is(err, storeactor.ErrDiskFull) && p.joiner && p.served == 0 {
		w.note("no space for a new database", p.member)
		p.exit(false, w.upTo(time.Second))
		return
	}
	if errors.Is(err, syscall.ENOSPC) && p.joiner && p.served == 0 && !must(raftactor.LogExists(p.disk, walDir)) {
		w.note("no space for a new WAL", p.member)
		p.exit(false, w.upTo(time.Second))
		return
	}
	if err != nil {
		w.fail(noFailStop, "%s does not start: %v", p.Name, err)
		return
	}
	p.roughenStart()
	life := p.troupe.Member
	if life.Begin(p); life.AwaitServing(context.Background()) && !p.drained && !p.withdrawn() {
		p.serving = true
		for i := range p.watchers {
			w.spawn(p, func() { p.watch(i) })
		}
	}
	outcome := life.AwaitStopped(context.Background())
	p.stopping = true
	if err := errors.Join(outcome.Failure, p.troupe.Stop(context.Background())); !p.expects(err) {
		w.fail(noFailStop, "%s does not stop: %v", p.Name, err)
	}
	w.note("clean stop", p.member)
	p.exit(false, w.upTo(time.Second))
}

// GoAway implements the member actor's Clients, which take a while to leave.
func (p *process) GoAway(context.Context) { p.w.sleep(p.w.upTo(100 * time.Millisecond)) }

// LongestRoundTrip implements the member actor's Clients.
func (*process) LongestRoundTrip() time.Duration { return 0 }

// Stop implements the member actor's Clients.
func (p *process) Stop(context.Context) error {
	p.serving, p.drained = false, true
	return nil
}

// propose waits for the answer to a request. When the member sends the store's answer, the entry must be published.
func (p *process) propose(r *pb.InternalRaftRequest) (*proto.Result, error) {
	return p.proposeFor(nil, r)
}

func (p *process) proposeFor(caller raftactor.Caller, r *pb.InternalRaftRequest) (result *proto.Result, err error) {
	done := false
	response := actors.ReplyTo(func(value *proto.Result, failure error) {
		result, err, done = value, failure, true
		if (p.damage != nil || p.stopping) && errors.Is(err, storeactor.ErrStopped) {
			err = raftactor.ErrStopped // a client gets the same error for both
		}
		p.checkTimeout(r, err)
		p.checkCalmResponse(r, err)
		if e := p.w.applied[idOf(r)]; e != nil && errors.Is(err, e.err) && p.troupe.Store.State().Applied < e.index {
			p.w.fail(truthfulResponse, "%s answered entry %d before publishing it", p.Name, e.index)
		}
	})
	send := p.proposeAndMaybeLeave
	if caller != nil {
		send = func(r *pb.InternalRaftRequest, response actors.Reply[*proto.Result]) error {
			return p.troupe.Raft.ProposeFor(caller, r, response)
		}
	}
	if refusal := send(r, response); refusal != nil {
		return nil, refusal
	}
	p.await(func() bool { return done })
	return result, err
}

func (p *process) failStop(err error) {
	p.retire(err)
	p.troupe.Member.Fail(err)
}

// removedBy is the transport's report of a peer's answer.
func (p *process) removedBy(peer proto.MemberID) {
	if a := p.w.accidents; a != nil {
		a.toldRemoved = append(a.toldRemoved, p.troupe.Meta)
	}
	p.retire(raftactor.ErrRemovedFromCluster)
	p.troupe.RemovedBy(peer, p.w.forcing)
}

func (p *process) retire(err error) {
	if p.w.accidents != nil || p.w.forcing {
		return
	}
	if !errors.Is(err, raftactor.ErrRemovedFromCluster) || !p.w.isRemoved(p.ID) {
		p.w.fail(noFailStop, "%s was expelled: %v", p.Name, err)
	}
	if !p.retired {
		p.w.spawn(nil, p.watchRemovalGrace)
	}
	p.retired = true
}

// stop signals the process. It runs in a task of p.
func (p *process) stop() {
	if p.troupe != nil {
		p.signalled = true
		p.troupe.Member.Shutdown(context.Canceled)
	}
}

// exit ends the process wherever its tasks are, and starts the next one after the downtime.
func (p *process) exit(powerLoss bool, downtime time.Duration) {
	w := p.w
	if p.dead {
		return
	}
	p.dead, p.serving = true, false
	if p.installing {
		w.note("exit during an install", p.member)
	}
	if powerLoss {
		p.losePower()
	} else {
		w.note("process exit", p.member)
		p.disk.Kill()
		p.database = p.database.Kill()
		w.clock.AfterFunc(p.lastArrival-w.now(), func() { w.reportDown(p, "true report", w.members) })
	}
	p.checkWALSnapshot()
	for _, c := range p.calls {
		c.release()
	}
	p.calls = nil
	if w.crashes == nil { // a crash run starts the member itself, after checking its disk
		w.clock.AfterFunc(downtime, func() { w.start(p.member) })
	}
}

// losePower drops or tears what was not synced.
func (p *process) losePower() {
	w := p.w
	w.note("power loss", p.member)
	p.disk.Crash(w.random.Uint64())
	p.database = p.database.Crash(func(unsynced int) int { return w.random.IntN(unsynced + 1) })
}

// interrupt runs f now, or after the pause, or never if the process is dead.
func (p *process) interrupt(f func()) {
	switch {
	case p.dead:
	case p.paused:
		p.deferred = append(p.deferred, f)
	default:
		f()
	}
}

func (p *process) resume() {
	if p.paused {
		p.resumedAt = p.w.now()
	}
	deferred := p.deferred
	p.paused, p.deferred = false, nil
	for _, f := range deferred {
		p.interrupt(f)
	}
}

func (p *process) Now() time.Time { return p.w.clock.Now().Add(-p.clockBehind) }

func (p *process) AfterFunc(d time.Duration, f func()) func() bool {
	return p.w.clock.AfterFunc(d, func() { p.interrupt(f) })
}

func (p *process) Throughput() int { return 1 }

// Schedule runs an actor's turn, now and then late.
func (p *process) Schedule(turn func()) {
	w := p.w
	w.spawn(p, func() {
		if w.faulty && w.oneIn(100) {
			w.sleep(w.upTo(w.upTo(60 * time.Millisecond)))
		}
		p.runTurn(turn)
	})
}

// ScheduleJob implements actors.JobDispatcher. Every job starts late, so that its actor goes on meanwhile. Among other
// faults, some start very late: the backend's most often, because they are ordered against commits and installs.
func (p *process) ScheduleJob(kind, _ string, run func()) {
	w, odds := p.w, 50
	if kind == "backend" {
		odds = 3
	}
	delay := w.upTo(w.upTo(jobDelayMax))
	if w.chaotic() && w.oneIn(odds) {
		w.count["late job of "+kind]++
		delay = w.upTo(2 * w.cfg.Election)
	}
	w.spawn(p, func() {
		w.sleep(delay)
		p.runTurn(run)
	})
}

// runTurn runs a turn or a job, then the checkers, and wakes the tasks that waited for what it did.
func (p *process) runTurn(turn func()) {
	turn()
	p.turns++
	if p.troupe != nil && p.troupe.Serving.Behind() {
		for _, cancel := range p.cancelWhenBehind {
			cancel(serving.ErrTryElsewhere)
		}
		p.cancelWhenBehind = nil
	}
	p.checkPublished()
	p.wakeWaiters()
}

func (p *process) wakeWaiters() {
	p.waiters = slices.DeleteFunc(p.waiters, func(v waiter) bool {
		met := v.condition()
		if met {
			p.w.wake(v.task)
		}
		return met
	})
}

// Step is called by the product's blocking calls. It waits for the next turn of any actor.
func (p *process) Step() bool {
	turns := p.turns
	p.await(func() bool { return p.turns > turns })
	return true
}

// await blocks a task of p until the actors have made the condition true.
func (p *process) await(condition func() bool) {
	for !condition() {
		p.waiters = append(p.waiters, waiter{p.w.current, condition})
		p.w.suspend()
	}
}

// ask makes a request from a task of p and waits for the answer.
func ask[R *proto.Result | proto.Index | struct{}](p *process, send func(actors.Reply[R]) error) (value R, err error) {
	done := false
	if refusal := send(actors.ReplyTo(func(v R, e error) { value, err, done = v, e, true })); refusal != nil {
		return value, refusal
	}
	p.await(func() bool { return done })
	return value, err
}

// call is a client's request in progress.
type call struct {
	name    string
	release func() // wakes the client, once
}

// call runs a handler in p and reports whether it succeeded before the client gave up. The handler goes on regardless.
func (p *process) call(name string, timeout time.Duration, handler func() bool) (ok bool) {
	w, client, released := p.w, p.w.current, false
	if !p.serving || w.avoids(p) {
		w.sleep(10 * time.Millisecond)
		return false
	}
	p.troupe.Serving.Clients.Call()
	c := &call{name, func() {
		if !released {
			released = true
			w.wake(client)
		}
	}}
	p.handle(c, func() { ok = p.serving && handler() })
	cancel := w.clock.AfterFunc(timeout, c.release)
	w.suspend()
	cancel()
	return ok
}

// handle runs a call's handler in a new task of p.
func (p *process) handle(c *call, handler func()) {
	p.calls = append(p.calls, c)
	p.w.spawn(p, func() {
		handler()
		p.calls = slices.DeleteFunc(p.calls, func(other *call) bool { return other == c })
		c.release()
	})
}
