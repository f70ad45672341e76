package member

import (
	"context"
	"fmt"
	"time"

	"troupe/actors"
	"troupe/cmd/node/autobootstrap"
)

const stuckMargin = 30 * time.Second

// actor is the shell: it gives messages to the core and executes the effects.
type actor struct {
	cfg     *Config
	client  *Client
	self    actors.Self[message]
	started time.Time
	core    core
	clients Clients
	// These are the replies that the Client waits on. Each is reset to the zero value once it has been sent.
	serving actors.Reply[bool]
	stopped actors.Reply[Outcome]
	plan    actors.Reply[autobootstrap.Plan]
	delayed actors.Reply[bool]
}

func newActor(cfg *Config, c *Client, first State) *actor {
	a := &actor{cfg: cfg, client: c, core: core{cfg: cfg, state: first, running: map[Task]bool{}},
		serving: c.serving, stopped: c.stopped, plan: c.plan, delayed: c.delayed}
	if cfg.AutoBootstrap != nil {
		a.core.search = search{autoBootstrap: cfg.AutoBootstrap, self: cfg.AutoBootstrap.Self}
	}
	a.core.opening = opening{active: cfg.Opener != nil, mayEnroll: cfg.Opener == nil}
	return a
}

// Start implements actors.Behavior.
func (a *actor) Start(self actors.Self[message]) error {
	a.self, a.started = self, self.Now()
	a.Handle(self, nil)
	if a.core.opening.active {
		a.step(due{timer{taskTimer, tryOpen}})
	} else if a.core.state.searches() {
		a.step(due{timer{taskTimer, query}})
	}
	return nil
}

// Handle implements actors.Behavior.
func (a *actor) Handle(_ actors.Self[message], batch []message) {
	a.observe()
	if a.client.backupResponded.Swap(false) {
		a.step(archiveAnswered{})
	}
	for _, m := range batch {
		switch m := m.(type) {
		case observed:
			continue // this message only wakes the actor; observe has already read the facts
		case begin:
			a.clients = m.clients
			if m.cfg != a.cfg {
				a.cfg, a.core.cfg = m.cfg, m.cfg
				a.observe()
			}
		}
		a.step(m)
	}
	a.client.awaited.Store(uint64(a.core.lag.index))
	if a.core.state == Degraded {
		a.client.Applied(a.cfg.Observe().Applied) // the store may have applied the awaited index during this turn
	}
}

// observe passes the current Facts, a sample of the member's state, to the core state machine. While the member
// searches for a cluster, the only fact is caller, the URL of a peer that has just sent a raft request. In other states
// there are no facts until the actor has the complete Config with Observe, which arrives with Client.Begin.
func (a *actor) observe() {
	switch {
	case a.core.state.searches():
		a.step(observed{Facts{caller: a.core.search.autoBootstrap.Caller()}})
	case a.cfg.Observe != nil:
		a.step(observed{a.cfg.Observe()})
	}
}

// Stop implements actors.Behavior.
func (a *actor) Stop() {
	a.plan.Fail(actors.ErrStopped)
	a.delayed.Send(false)
	a.core.admission.Abort(actors.ErrStopped)
	a.serving.Send(false)
	a.stopped.Fail(actors.ErrStopped)
}

func (a *actor) step(m message) {
	for _, e := range a.core.handle(a.self.Now().Sub(a.started), m) {
		switch e := e.(type) {
		case entered:
			a.enter(e.State)
		case run:
			a.run(e)
		case cancel:
			a.self.Cancel(a.jobName(e.task), e.cause)
		case arm:
			a.self.Arm(fmt.Sprint(e.timer), e.after, due{e.timer})
		case publish:
			a.cfg.Serving.Publish(e.Readiness)
		case shed:
			a.cfg.Serving.Shed()
		case note:
			a.log(e)
		case count:
			if a.cfg.Count != nil {
				a.cfg.Count(e.Finding)
			}
		case respond:
			if e.reply == nil {
				e.to.Fail(errNotServing)
			} else {
				e.to.Send(e.reply)
			}
		case explain:
			a.client.waiting.Store(&e.reason)
		case planned:
			a.endSearch(e)
		case admitted:
			a.logAdmission(e)
		}
	}
}

func (a *actor) tellDelay(delayed bool) {
	a.delayed.Send(delayed)
	a.delayed = actors.Reply[bool]{}
}

func (a *actor) endSearch(e planned) {
	a.tellDelay(false)
	if e.err != nil {
		a.plan.Fail(e.err)
	} else {
		a.plan.Send(e.plan)
	}
	a.plan = actors.Reply[autobootstrap.Plan]{}
}

func (a *actor) enter(s State) {
	a.client.state.Store(uint32(s))
	a.cfg.Log.Debug().Stringer("state", s).Msg("the member's state has changed")
	if a.cfg.Entered != nil {
		a.cfg.Entered(s)
	}
	if s.delayed() {
		a.tellDelay(true)
	}
	if s == Serving || s.stops() {
		a.serving.Send(s == Serving)
		a.serving = actors.Reply[bool]{}
	}
	if s == Stopped {
		a.stopped.Send(Outcome{Failure: a.core.stop.cause, StopBegan: a.started.Add(a.core.stop.began)})
		a.stopped = actors.Reply[Outcome]{}
	}
}

func (a *actor) run(r run) {
	cfg, client, clients := a.cfg, a.client, a.clients
	a.self.Go(actors.Job[message]{Name: a.jobName(r.task), Timeout: r.limit, StuckAfter: a.stuckAfter(r.task),
		Run: func(ctx context.Context) message { return execute(ctx, cfg, client, clients, r) }})
}

func (a *actor) jobName(task Task) string {
	if task >= firstPeriodicJob {
		return a.cfg.PeriodicJobs[task-firstPeriodicJob].Name
	}
	return jobNames[task]
}

// stuckAfter returns how long the job of a task may run before it is reported as stuck. A task that has timeouts of its
// own gets a generous margin beyond them. A task that gets actors.Never may wait indefinitely, for example for a
// quorum, or for a job of the store that reports its own progress.
func (a *actor) stuckAfter(task Task) time.Duration {
	switch {
	case task >= firstPeriodicJob:
		return a.cfg.PeriodicJobs[task-firstPeriodicJob].StuckAfter
	case task == CheckData || task == SettleVersion || task == Prepare || task == restore || task == tryOpen:
		return actors.Never
	case task == enroll || task == admit:
		return stuckMargin + 2*a.cfg.admitTimeout()
	}
	return stuckMargin + 2*a.cfg.RequestTimeout
}

// execute runs a task, outside of the actor.
func execute(ctx context.Context, cfg *Config, client *Client, clients Clients, r run) ended {
	end := ended{task: r.task, finding: r.finding}
	switch {
	case r.task >= firstPeriodicJob:
		cfg.PeriodicJobs[r.task-firstPeriodicJob].Run(ctx)
	case r.task == admit:
		end.change, end.err = admitTask(ctx, cfg, r.question.From)
	case r.task >= query:
		return searchTask(ctx, cfg, r)
	case r.task == tryOpen:
		end.decision = cfg.Opener.TryOpen(ctx, r.learnt)
	case r.task == askBackup:
		cfg.Opener.AskBackup(ctx, func() {
			actors.Progress(ctx)
			client.noteBackupResponse()
		})
	case r.task == keep && cfg.Keep != nil:
		end.err = cfg.Keep(r.finding)
	case r.task == confirm:
		if r.overdue != 0 && (cfg.PeerApplied == nil || cfg.PeerApplied(ctx, r.overdue)) {
			end.peerApplied = r.overdue
		}
		end.index, end.err = cfg.Confirm(ctx)
	case r.task == goAway && clients != nil:
		if r.brief {
			var stop context.CancelFunc
			ctx, stop = context.WithTimeout(ctx, briefWait(clients))
			defer stop()
		}
		clients.GoAway(ctx)
	case r.task == closeClients && clients != nil:
		end.err = clients.Stop(ctx)
	case cfg.Tasks[r.task] != nil:
		end.err = cfg.Tasks[r.task](ctx)
	}
	return end
}
