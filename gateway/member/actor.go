package member

import (
	"context"
	"errors"
	"time"

	"troupe/actors"
)

// actor is the shell: it gives messages to the core and executes the effects.
type actor struct {
	sys     *actors.System
	cfg     *Config
	client  *Client
	self    actors.Self[message]
	started time.Time
	core    core
	clients Clients
	cancels map[Task]context.CancelCauseFunc
	timers  map[timer]func()
	// serving and stopped are the Client's replies until they are answered.
	serving actors.Reply[bool]
	stopped actors.Reply[Outcome]
}

func newActor(sys *actors.System, cfg *Config, c *Client) *actor {
	return &actor{sys: sys, cfg: cfg, client: c, core: core{cfg: cfg, running: map[Task]bool{}},
		cancels: map[Task]context.CancelCauseFunc{}, timers: map[timer]func(){}, serving: c.serving, stopped: c.stopped}
}

// Start implements actors.Behavior.
func (a *actor) Start(self actors.Self[message]) error {
	a.self, a.started = self, self.Now()
	a.Handle(self, nil)
	return nil
}

// Handle implements actors.Behavior.
func (a *actor) Handle(_ actors.Self[message], batch []message) {
	a.step(observed{a.cfg.Observe()})
	for _, m := range batch {
		switch m := m.(type) {
		case observed:
			continue // only woke the actor
		case begin:
			a.clients = m.clients
		}
		a.step(m)
	}
	a.client.awaited.Store(uint64(a.core.lag.index))
	if a.core.state == Degraded {
		a.client.Applied(a.cfg.Observe().Applied) // it may have been applied during this turn
	}
}

// Stop implements actors.Behavior.
func (a *actor) Stop() {
	for _, cancel := range a.cancels {
		cancel(nil)
	}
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
			a.cancels[e.task](e.cause)
		case arm:
			if disarm := a.timers[e.timer]; disarm != nil {
				disarm()
			}
			a.timers[e.timer] = a.self.After(e.after, due{e.timer})
		case publish:
			a.cfg.Serving.Publish(e.Readiness)
		case shed:
			a.cfg.Serving.Shed()
		case note:
			a.log(e)
		}
	}
}

func (a *actor) enter(s State) {
	a.client.state.Store(uint32(s))
	a.cfg.Log.Debug().Stringer("state", s).Msg("the member's state has changed")
	if s >= Serving {
		a.serving.Send(s == Serving)
		a.serving = actors.Reply[bool]{}
	}
	if s == Stopped {
		a.stopped.Send(Outcome{Failure: a.core.stop.cause, StopBegan: a.started.Add(a.core.stop.began)})
		a.stopped = actors.Reply[Outcome]{}
	}
}

func (a *actor) run(r run) {
	ctx, cancel := context.WithCancelCause(context.Background())
	a.cancels[r.task] = cancel
	disarm := func() bool { return false }
	if r.limit > 0 {
		disarm = a.sys.Clock().AfterFunc(r.limit, func() { cancel(context.DeadlineExceeded) })
	}
	cfg, clients, ref := a.cfg, a.clients, a.self.Ref()
	a.sys.Go(func() {
		end := execute(ctx, cfg, clients, r)
		disarm()
		cancel(nil)
		err := ref.Tell(actors.Control, end)
		actors.Must(err == nil || errors.Is(err, actors.ErrStopped), "the member lost the end of a task: %v", err)
	})
}

// execute runs a task, outside of the actor.
func execute(ctx context.Context, cfg *Config, clients Clients, r run) ended {
	end := ended{task: r.task}
	switch {
	case r.task >= firstDuty:
		cfg.Duties[r.task-firstDuty].Run(ctx)
	case r.task == confirm:
		if r.overdue != 0 && (cfg.PeerApplied == nil || cfg.PeerApplied(ctx, r.overdue)) {
			end.outrun = r.overdue
		}
		end.index, end.err = cfg.Confirm(ctx)
	case r.task == goAway && clients != nil:
		clients.GoAway(ctx)
	case r.task == closeClients && clients != nil:
		end.err = clients.Stop(ctx)
	case cfg.Tasks[r.task] != nil:
		end.err = cfg.Tasks[r.task](ctx)
	}
	return end
}
