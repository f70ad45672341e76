package actors

import (
	"context"
	"math"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"sync/atomic"
	"time"
)

// Job is work that an actor runs in the background, because it may block or takes too long for a turn (one call of the
// actor's Handle). Examples are a hash, an upload and a request to a peer.
type Job[M any] struct {
	// Name describes the work. It is a metrics label, so it must not contain an ID. Concurrent jobs may share a name.
	Name string
	// Run does the work concurrently with the actor, and returns the message that the actor receives as the result. It
	// must not touch the state of the actor's Behavior. In a simulation (under a Stepping dispatcher), it may block
	// only in Ref.Await and Pause.
	Run func(ctx context.Context) M
	// Timeout is how long the job may run, by the System's clock, before its context is cancelled with
	// context.DeadlineExceeded. 0 means no timeout.
	Timeout time.Duration
	// StuckAfter is how long the job may run without calling Progress before the statistics show it as stuck. A stuck
	// job is not cancelled. 0 means 30 s.
	StuckAfter time.Duration
}

// Never is the value of Job.StuckAfter for a job that may wait indefinitely, and so is never shown as stuck.
const Never = time.Duration(math.MaxInt64)

// JobDispatcher is implemented by a Dispatcher that treats jobs differently from turns, to delay them for instance.
type JobDispatcher interface {
	Dispatcher
	// ScheduleJob arranges for run to be called once, later. kind is the Spec.Kind of the job's actor, and job is the
	// job's name.
	ScheduleJob(kind, job string, run func())
}

// job is a running Job. It stays on its actor's list until Run has returned, also across a restart.
type job struct {
	sys        *System
	name       string
	cancel     context.CancelCauseFunc
	stuckAfter time.Duration
	began      int64        // System.now
	progressed atomic.Int64 // System.now
}

type jobKey struct{}

// jobPanicked is the lifecycle message that reports a job's panic. The actor then fails as if it had panicked itself.
type jobPanicked struct {
	generation uint32
	err        error
}

// Go starts a job. The job's result reaches the actor as exactly one message on the Control lane. That message is
// admitted even if the lane is full, so the actor must limit how many jobs it starts. A panic in the job counts as a
// panic of the actor (see Spec.OnPanic).
//
// If the actor restarts or ends, the job's context is cancelled with ErrStopped before Behavior.Stop is called. The
// actor does not wait for the job, which may be blocked in a file system. The job's result is then dropped, and its
// Abort method is called if it is an Aborter. Job.Run is called even for a job that is already cancelled, so that it
// can release any resources that it was given.
func (s Self[M]) Go(spec Job[M]) { s.b.startJob(s.generation, spec) }

func (b *box[M]) startJob(generation uint32, spec Job[M]) {
	Must(spec.Name != "" && spec.Run != nil, "a job of %s lacks its name or its function", b.name)
	sys := b.sys
	j := &job{sys: sys, name: spec.Name, stuckAfter: spec.StuckAfter, began: sys.now()}
	if j.stuckAfter <= 0 {
		j.stuckAfter = jobStuckAfterDefault
	}
	j.progressed.Store(j.began)
	ctx, cancel := context.WithCancelCause(context.WithValue(context.Background(), jobKey{}, j))
	j.cancel = cancel
	sys.countJob(b.kind, j.name)
	b.mu.Lock()
	b.more().jobs = append(b.more().jobs, j)
	if b.generation != generation {
		cancel(ErrStopped)
	}
	b.mu.Unlock()

	disarm := func() bool { return false }
	if spec.Timeout > 0 {
		disarm = sys.clock.AfterFunc(spec.Timeout, func() { cancel(context.DeadlineExceeded) })
	}
	run := func() {
		defer cancel(nil)
		defer disarm()
		b.runJob(ctx, generation, j, spec.Run)
	}
	if d, delays := sys.dispatcher.(JobDispatcher); delays {
		d.ScheduleJob(b.kind.name, j.name, run)
	} else {
		sys.dispatcher.Schedule(run)
	}
}

// Cancel cancels the contexts of the actor's jobs with that name. Each of those jobs still delivers its result message.
func (s Self[M]) Cancel(name string, cause error) { s.b.cancelJob(name, cause) }

func (b *box[M]) cancelJob(name string, cause error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, j := range b.jobs() {
		if j.name == name {
			j.cancel(cause)
		}
	}
}

// Progress records that a job is making progress, so that long work is not shown as stuck. ctx must be the job's
// context or derive from it, and otherwise Progress does nothing. A call costs one reading of the clock.
func Progress(ctx context.Context) {
	if j, ok := ctx.Value(jobKey{}).(*job); ok {
		j.progressed.Store(j.sys.now())
	}
}

// Pause sleeps for d, so that a job leaves the processor or the disk to other work. If ctx ends, Pause returns early
// with the context's cause. A job in a simulation (under a Stepping dispatcher) does not sleep.
func Pause(ctx context.Context, d time.Duration) error {
	if j, ok := ctx.Value(jobKey{}).(*job); d > 0 && (!ok || j.sys.step == nil) {
		t := time.NewTimer(d)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

func (b *box[M]) runJob(ctx context.Context, generation uint32, j *job, run func(context.Context) M) {
	if b.sys.labelled {
		pprof.SetGoroutineLabels(pprof.WithLabels(b.kind.labels, pprof.Labels("job", j.name)))
	}
	returned := false
	defer func() {
		if returned {
			return
		}
		reason := orGoexit(recover())
		if b.dies() {
			b.crash(reason)
		}
		b.mu.Lock()
		b.dropJob(j)
		b.mu.Unlock()
		b.PostSystemMessage(&jobPanicked{generation, b.report(reason, debug.Stack())})
	}()
	m := run(ctx)
	returned = true

	size := sizeOf(&b.policy.traits, m)
	b.mu.Lock()
	b.dropJob(j)
	current := b.generation == generation
	if current {
		_ = b.admit(Control, m, size, true)
	}
	b.unlockAndWake()
	if !current {
		abort(m, ErrStopped)
	}
}

// failForJob reports a job's panic to the actor's supervisor. It does nothing if the actor has restarted or ended since
// it started the job.
func (b *box[M]) failForJob(p *jobPanicked) {
	b.mu.Lock()
	current := b.generation == p.generation
	if current {
		b.more().err = p.err
	}
	b.mu.Unlock()
	if current {
		abandon(b.clear(b.panics != RestartActor))
		b.invoker.EscalateFailure(p.err, b)
	}
}

// jobs returns the running jobs, the oldest first. The caller must hold b.mu.
func (b *box[M]) jobs() []*job {
	if b.extra == nil {
		return nil
	}
	return b.extra.jobs
}

// dropJob removes j from the list of running jobs. The caller must hold b.mu.
func (b *box[M]) dropJob(j *job) {
	b.extra.jobs = slices.DeleteFunc(b.extra.jobs, func(other *job) bool { return other == j })
}
