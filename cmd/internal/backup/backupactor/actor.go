package backupactor

import (
	"context"

	"troupe/actors"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/snapshotactor"
)

// actor is the shell around the core, which does no I/O itself. The actor passes each message to the core, and executes
// the effects that the core returns.
type actor struct {
	cfg    *Config
	client *Client
	self   actors.Self[message]
	core   *core
	worker *worker
	keys   keyChooser
	// copy is the database snapshot of the base backup that is being taken, or nil.
	copy *databaseCopy
	// finished is the pending reply to a finish message.
	finished actors.Reply[struct{}]
	// requests are the pending replies to takeBase messages, oldest first.
	requests []actors.Reply[*continuous.Header]
}

// Start implements actors.Behavior.
func (a *actor) Start(self actors.Self[message]) error {
	a.self = self
	self.Listen(actors.Normal, false)
	now, offset := a.client.clock.nowAndOffset()
	a.step(facts{now: now, wallOffset: offset}, started{})
	return nil
}

// Handle implements actors.Behavior.
func (a *actor) Handle(_ actors.Self[message], batch []message) {
	f := observe(a.cfg.Source, a.client.clock, &a.keys)
	for _, m := range batch {
		switch m := m.(type) {
		case finish:
			a.finished.Fail(actors.ErrStopped) // fail the reply to an earlier finish message, if there is one
			a.finished = m.reply
		case takeBase:
			if len(a.requests) == requestsMax {
				m.reply.Fail(errBusy)
				continue
			}
			a.requests = append(a.requests, m.reply)
		case databaseCopied:
			if m.err == nil {
				a.copy = &databaseCopy{m.snapshot, continuous.NewBuilder(nil)}
			}
		}
		a.step(f, m)
	}
}

// Stop implements actors.Behavior.
func (a *actor) Stop() {
	a.releaseCopy()
	a.finished.Fail(actors.ErrStopped)
	a.respond(baseResponse{requests: len(a.requests), err: actors.ErrStopped})
}

func (a *actor) respond(e baseResponse) {
	for _, reply := range a.requests[:e.requests] {
		if e.err != nil {
			reply.Fail(e.err)
		} else {
			reply.Send(e.base)
		}
	}
	a.requests = a.requests[e.requests:]
}

func (a *actor) step(f facts, m message) {
	for _, e := range a.core.handle(f, m) {
		switch e := e.(type) {
		case run:
			a.run(e.job)
		case cancel:
			a.self.Cancel(e.job.name(), e.cause)
		case arm:
			a.self.Arm(string(e.timer), e.after, due{e.timer})
		case disarm:
			a.self.Disarm(string(e.timer))
		case releaseCopy:
			a.releaseCopy()
		case retain:
			a.cfg.Source.Retain(e.after)
		case entered:
			a.cfg.Log.Debug().Stringer("state", e.state).Msg("the archive actor's state has changed")
		case publish:
			before := a.client.status.Swap(&e.status)
			if before.retention != e.status.retention && a.cfg.RetentionChanged != nil {
				a.cfg.RetentionChanged()
			}
		case count:
			a.client.metrics.add(e)
		case finished:
			a.finished.Send(struct{}{})
			a.finished = actors.Reply[struct{}]{}
		case baseResponse:
			a.respond(e)
		case note:
			e.write(&a.cfg.Log)
		}
	}
}

func (a *actor) run(j job) {
	w, database := a.worker, a.copy
	spec := actors.Job[message]{Name: j.name(), Run: func(ctx context.Context) message { return w.run(ctx, j, database) }}
	switch j.(type) {
	case confirm:
		spec.Timeout = continuous.ClockTolerance
	case catchUp:
		spec.Timeout = catchUpTimeout
	case copyDatabase:
		spec.StuckAfter = snapshotactor.StallTimeout
	}
	a.self.Go(spec)
}

// releaseCopy closes the database snapshot in a background job, because closing waits for any read in progress and may
// delete a file.
func (a *actor) releaseCopy() {
	if a.copy == nil {
		return
	}
	snapshot := a.copy.snapshot
	a.copy = nil
	a.self.Go(actors.Job[message]{Name: "release copy",
		Run: func(context.Context) message { return copyReleased{outcome{snapshot.Close()}} }})
}
