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

// Job is work that takes too long for a turn, or may wait: a hash, an upload, a request to a peer.
type Job[M any] struct {
	// Name says what the job does. It is a metrics label, so it holds no ID. Jobs that run at once may share a name.
	Name string
	// Run does the work beside the actor and returns the message that reports it. It must not touch the behaviour's
	// state. Under a Stepping dispatcher it may wait only with Await and Pause.
	Run func(ctx context.Context) M
	// Timeout cancels the job with context.DeadlineExceeded, by the system's clock. 0: never.
	Timeout time.Duration
	// StuckAfter is how long the job may go without Progress before it is shown as stuck. That does not cancel it.
	// 0: 30 s.
	StuckAfter time.Duration
}

// Never is the Job.StuckAfter of a job that may rightly wait for any time.
const Never = time.Duration(math.MaxInt64)

// JobDispatcher is implemented by a Dispatcher that treats jobs differently from turns, to delay them for instance.
type JobDispatcher interface {
	Dispatcher
	// ScheduleJob arranges for run to be called once, later. kind is the actor's, and job the job's name.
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

// jobPanicked is a lifecycle message: the actor is to fail as if its own turn had panicked.
type jobPanicked struct {
	generation uint32
	err        error
}

// Go starts a job. It ends as exactly one message on the Control lane, which is admitted to a full lane too: an actor
// bounds how many jobs it starts. A panic in the job counts as a panic of the actor (Spec.OnPanic).
//
// A restart or the end of the actor cancels the job with ErrStopped, before Behavior.Stop, and does not wait for it,
// because it may be blocked in a file system. Its message is then dropped, and aborted if it is an Aborter. Run is
// called in any case, so it can release what it was given.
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

// Cancel cancels the actor's jobs of that name. Each still ends as its message.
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

// Progress notes that the job whose context ctx derives from has got further, so that long work is not shown as stuck.
// It costs one reading of the clock, and does nothing outside a job.
func Progress(ctx context.Context) {
	if j, ok := ctx.Value(jobKey{}).(*job); ok {
		j.progressed.Store(j.sys.now())
	}
}

// Pause lets a job leave the processor or the disk to others for d. It returns early, with the cause, when ctx ends.
// In a job under a Stepping dispatcher it does not wait.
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

// failForJob hands a job's panic to the supervisor, unless the behaviour that started the job is gone.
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

// jobs returns the running jobs, the oldest first. The lock is held.
func (b *box[M]) jobs() []*job {
	if b.extra == nil {
		return nil
	}
	return b.extra.jobs
}

// dropJob takes a job off the list. The lock is held.
func (b *box[M]) dropJob(j *job) {
	b.extra.jobs = slices.DeleteFunc(b.extra.jobs, func(other *job) bool { return other == j })
}
