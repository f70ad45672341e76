package archiveactor

import (
	"context"
	"errors"
	"slices"
	"time"

	"troupe/actors"
	"troupe/cmd/internal/backup/archive"
	"troupe/proto"
)

type message interface{ actors.Sized }

type (
	// applied is a moment that the store has published. It may be dropped.
	applied archive.Moment
	// flushDue is the timer. It queues behind the moments that the run is to cover.
	flushDue struct{}
	// awaitEntry is answered when the chain holds the entry.
	awaitEntry struct {
		index proto.Index
		reply actors.Reply[struct{}]
	}
	// finish asks for the last flush, and is answered after it.
	finish struct{ reply actors.Reply[struct{}] }
)

func (applied) Size() int    { return messageBytes }
func (flushDue) Size() int   { return messageBytes }
func (awaitEntry) Size() int { return messageBytes }
func (finish) Size() int     { return messageBytes }
func (flushed) Size() int    { return messageBytes }
func (upkept) Size() int     { return messageBytes }

var errChainLeft = errors.New("the member has left the chain")

// actor owns the timeline and decides when the two jobs run.
type actor struct {
	cfg    *Config
	sys    *actors.System
	client *Client
	self   actors.Self[message]
	ctx    context.Context
	cancel context.CancelFunc

	times timeline
	// active is set if something was applied since the last flush began.
	active bool

	writer *writer
	// flushing is set while the log job runs, and again if the next run is to follow at once.
	flushing, again bool
	last            flushed
	// confirmed is the last moment that a quorum has confirmed.
	confirmed archive.Moment

	// cancelUpkeep is set while that job runs, on the chain upkeepChain.
	cancelUpkeep context.CancelCauseFunc
	upkeepChain  string
	awaited      *awaitEntry
	base         *archive.Header
	upkeepErr    error
	// nextUpkeep is when the job runs at the latest, and nextBase when it may run for a base.
	nextUpkeep, nextBase time.Time
	retry                time.Duration
	// nextPrune is when the job may run again while segments fail.
	nextPrune time.Time

	// stopping is set from finish on; finalRun once a flush has begun after it.
	stopping *finish
	finalRun bool
	logged   time.Time
}

// Start implements actors.Behavior.
func (a *actor) Start(self actors.Self[message]) error {
	a.self = self
	a.ctx, a.cancel = context.WithCancel(context.Background())
	self.Listen(actors.Normal, false)
	return nil
}

// Stop implements actors.Behavior. It does not wait for the jobs, which may be blocked in a file system.
func (a *actor) Stop() { a.cancel() }

// Handle implements actors.Behavior.
func (a *actor) Handle(_ actors.Self[message], batch []message) {
	for _, m := range batch {
		switch m := m.(type) {
		case applied:
			a.times.add(archive.Moment(m))
			a.active = true
		case flushDue:
			a.flush()
		case flushed:
			a.onFlushed(m)
		case upkept:
			a.onUpkept(m)
		case awaitEntry:
			a.awaited = &m
			if !a.answerAwaited() && a.last.err == nil {
				a.flush()
			}
		case finish:
			a.onFinish(m)
		}
	}
}

// start runs a job beside the actor, which gets its result as a message.
func (a *actor) start(job func() message) {
	ctx, ref := a.ctx, a.self.Ref()
	a.sys.Go(func() { _ = ref.Offer(ctx, actors.Normal, job()) }) // fails only when the actor has stopped
}

func (a *actor) flush() {
	if a.again = a.flushing; a.flushing || a.stopping == nil && !a.cfg.Source.Ready() {
		return
	}
	f := flush{marks: slices.Clone(a.times.marks), idle: !a.active, final: a.stopping != nil}
	a.flushing, a.active, a.finalRun = true, false, f.final
	ctx, w := a.ctx, a.writer
	a.start(func() message { return w.run(ctx, f) })
}

func (a *actor) onFlushed(r flushed) {
	before := a.last
	a.flushing, a.last = false, r
	a.report("failed to write to the backup archive; it is tried again", before.err, r.err)
	if r.confirmed.Index > 0 {
		a.confirmed = r.confirmed
		a.times.add(r.confirmed)
	}
	if r.head != nil {
		a.onHead(before)
	}
	a.publish()
	switch {
	case a.stopping != nil && (r.err != nil || r.head == nil || a.finalRun && !r.more):
		a.stopping.reply.Send(struct{}{})
		a.stopping.reply = actors.Reply[struct{}]{}
	case a.stopping != nil || r.err == nil && (r.more || a.again):
		a.flush()
	}
}

// onHead follows a run of the log job that has ended in a chain.
func (a *actor) onHead(before flushed) {
	head := a.last.head
	a.times.trim(head.Segment.Last)
	if a.upkeepChain != head.Chain()+head.Series {
		a.upkeepChain, a.base, a.nextUpkeep, a.nextBase = head.Chain()+head.Series, nil, time.Time{}, time.Time{}
		if a.cancelUpkeep != nil {
			a.cancelUpkeep(errChainLeft)
		}
	}
	if a.last.writing && !before.writing {
		a.cfg.Log.Info().Str("chain", head.Chain()).Msg("this member now writes the backup archive")
		a.nextBase = time.Time{}
	}
	a.answerAwaited()
	now := a.self.Now()
	baseDue := (a.last.writing || a.base == nil) && !now.Before(a.nextBase) && a.cfg.baseDue(a.base, head, now)
	due := baseDue || !now.Before(a.nextUpkeep)
	if a.last.err != nil { // the store may be full, and then only pruning helps
		due = !now.Before(a.nextUpkeep) && !now.Before(a.nextPrune)
	}
	if due && a.cancelUpkeep == nil && a.stopping == nil {
		a.startUpkeep()
	}
}

func (a *actor) startUpkeep() {
	ctx, cancel := context.WithCancelCause(a.ctx)
	u := &upkeep{cfg: a.cfg, archive: a.writer.archive, metrics: a.client.metrics, now: a.writer.now,
		await: a.client.await, head: a.last.head, links: a.last.links, writing: a.last.writing, pruneOnly: a.last.err != nil}
	a.cancelUpkeep = cancel
	a.start(func() message {
		r := u.run(ctx)
		r.head, r.pruneOnly = u.head, u.pruneOnly
		return r
	})
}

func (a *actor) answerAwaited() bool {
	if a.awaited == nil || a.last.head == nil || a.last.head.Segment.Last < a.awaited.index {
		return false
	}
	a.awaited.reply.Send(struct{}{})
	a.awaited = nil
	return true
}

func (a *actor) onUpkept(r upkept) {
	a.cancelUpkeep(nil)
	a.cancelUpkeep, a.awaited = nil, nil
	if a.stopping != nil || a.upkeepChain != r.head.Chain()+r.head.Series {
		return
	}
	now := a.self.Now()
	if r.pruneOnly { // its failure is not news, and must not delay the run that follows the recovery
		a.nextPrune = now.Add(a.cfg.upkeepPeriod())
		return
	}
	if r.checked {
		a.base = r.base
	}
	a.report("failed to maintain the backup archive; it is tried again", a.upkeepErr, r.err)
	a.upkeepErr = r.err
	a.nextUpkeep = now.Add(a.cfg.upkeepPeriod())
	switch {
	case r.err != nil || a.base == nil:
		limit := basePause // of a standby that waits for the first base
		if r.err != nil {
			limit = upkeepInterval
		}
		a.retry = min(max(2*a.retry, a.cfg.FlushInterval), limit, a.cfg.BaseInterval)
		a.nextUpkeep, a.nextBase = now.Add(a.retry), now.Add(a.retry)
	case r.took:
		a.retry, a.nextBase = 0, now.Add(min(basePause, a.cfg.BaseInterval/2))
	default:
		a.retry = 0
	}
	a.publish()
}

// onFinish flushes once more, unless the store is failing.
func (a *actor) onFinish(m finish) {
	a.stopping = &m
	if a.cancelUpkeep != nil {
		a.cancelUpkeep(actors.ErrStopped)
	}
	if a.last.head == nil || a.last.err != nil {
		m.reply.Send(struct{}{})
		m.reply = actors.Reply[struct{}]{}
		return
	}
	a.flush()
}

// report counts a failure, and logs the first, then one a minute, and the recovery.
func (a *actor) report(text string, before, err error) {
	switch now := a.self.Now(); {
	case err != nil:
		a.client.metrics.failures.Inc()
		if before == nil || now.Sub(a.logged) >= logInterval {
			a.logged = now
			a.cfg.Log.Warn().Err(err).Msg(text)
		}
	case before != nil:
		a.cfg.Log.Info().Msg("the backup archive works again")
	}
}

// publish updates the status. The newest moment stays when the member leaves a chain: that is still restorable.
func (a *actor) publish() {
	s := *a.client.status.Load()
	s.Writer, s.Failing = a.last.writing, a.last.err != nil || a.upkeepErr != nil
	if head := a.last.head; head != nil {
		if s.Restorable = a.base != nil; s.Restorable {
			s.Newest = head.Segment.End
			if c := a.confirmed; c.Index == head.Segment.Last && c.Time.After(s.Newest.Time) {
				s.Newest = c // nothing has changed since
			}
		}
	}
	a.client.status.Store(&s)
}
