package snapshotactor

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"troupe/actors"
)

// The delay after a failure doubles between these, but never exceeds the interval.
const retryMin, retryMax = 10 * time.Second, 15 * time.Minute

// actor runs one job at a time, so that blocked jobs cannot pile up.
type actor struct {
	cfg    *Config
	client *Client
	self   actors.Self[message]
	// The first backup is taken once it is due and the member is ready.
	ready, due bool
	retry      time.Duration
	attempt    *attempt // nil between backups
}

// attempt is the backup under way.
type attempt struct {
	job    string
	series *series
	began  time.Time
	// moved is set by the job, and movedAt is when the actor last found it set.
	moved   atomic.Bool
	movedAt time.Time
	// givenUp is the reason for which the job was cancelled, and the failure already counted.
	givenUp error
}

// Start implements actors.Behavior.
func (a *actor) Start(self actors.Self[message]) error {
	a.self = self
	self.Go(listJob(a.cfg))
	return nil
}

// Stop implements actors.Behavior.
func (a *actor) Stop() {}

// Handle implements actors.Behavior.
func (a *actor) Handle(_ actors.Self[message], batch []message) {
	for _, m := range batch {
		switch m := m.(type) {
		case ready:
			a.ready = true
		case backupDue:
			a.due = true
		case checkDue:
			a.check()
		case listed:
			a.onListed(m)
		case inspected:
			a.onInspected(m)
		case written:
			a.onWritten(m)
		}
	}
	if a.ready && a.due {
		a.due, a.attempt = false, &attempt{}
		a.start(listJob(a.cfg))
	}
}

func (a *actor) start(job actors.Job[message]) {
	a.attempt.job, a.attempt.movedAt = job.Name, a.self.Now()
	a.self.Arm("check", CheckInterval, checkDue{})
	a.self.Go(job)
}

// check gives the backup up if it has stalled or the member needs the space. The failure counts at once, because the
// job may never return.
func (a *actor) check() {
	t, now := a.attempt, a.self.Now()
	if t == nil || t.givenUp != nil {
		return
	}
	if t.moved.Swap(false) {
		t.movedAt = now
	}
	t.givenUp = AbortReason(a.cfg.Source.DiskFull(), now.Sub(t.movedAt))
	if t.givenUp == nil {
		a.self.Arm("check", CheckInterval, checkDue{})
		return
	}
	a.self.Cancel(t.job, t.givenUp)
	a.countFailure(t.givenUp)
}

func (a *actor) onListed(m listed) {
	switch t := a.attempt; {
	case t == nil:
		a.resume(m.series)
	case m.err != nil || t.givenUp != nil:
		a.fail(m.err)
	case a.cfg.Source.DiskFull():
		a.fail(errDiskFull)
	default:
		t.series, t.began = m.series, a.self.Now()
		a.start(inspectJob(a.cfg))
	}
}

// resume continues the schedule of earlier runs. s is nil if the directory is unreadable, which the first attempt
// reports.
func (a *actor) resume(s *series) {
	if s != nil && len(s.files) > 0 {
		now := a.self.Now()
		if age := now.Sub(s.newest().taken); age >= 0 { // else the clock went back, and the age is unknown
			a.client.newest.Store(new(now.Add(-age))) // on the monotonic clock from here on
			a.schedule(a.cfg.Interval - age)
			return
		}
	}
	a.schedule(0)
}

func (a *actor) onInspected(m inspected) {
	t := a.attempt
	if err := cmp.Or(m.err, t.givenUp); err != nil {
		m.Abort(err)
		a.fail(err)
		return
	}
	a.start(writeJob(a.cfg, t.series, t.began, m, func(ctx context.Context) {
		t.moved.Store(true)
		actors.Progress(ctx)
	}))
}

func (a *actor) onWritten(m written) {
	if m.err != nil {
		a.fail(m.err)
		return
	}
	began := a.attempt.began
	a.client.newest.Store(&began)
	a.client.failing.Set(0)
	a.cfg.Log.Info().Str("path", m.path).Int64("revision", int64(m.revision)).Int64("bytes", m.bytes).
		Stringer("took", a.client.age()).Msg("saved a scheduled backup")
	a.retry = retryMin
	// A backup that takes longer than the interval is still followed by a pause.
	a.schedule(max(a.cfg.Interval-a.client.age(), a.cfg.Interval/2))
}

func (a *actor) fail(err error) {
	if a.attempt.givenUp == nil {
		a.countFailure(err)
	}
	a.schedule(min(a.retry, a.cfg.Interval))
	a.retry = min(2*a.retry, retryMax)
}

func (a *actor) countFailure(err error) {
	a.client.failing.Set(1)
	a.client.failures.Inc()
	a.cfg.Log.Warn().Err(err).Str("backup-dir", a.cfg.Dir).Msg("scheduled backup failed; the existing backups are kept")
}

// schedule ends the attempt, and arms the next.
func (a *actor) schedule(after time.Duration) {
	a.attempt = nil
	a.self.Disarm("check")
	a.self.Arm("backup", after, backupDue{})
}
