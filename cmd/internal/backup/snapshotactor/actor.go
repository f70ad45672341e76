package snapshotactor

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"troupe/actors"
)

// The delay before retrying a failed backup starts at retryMin, and doubles up to retryMax. It never exceeds the backup
// interval.
const retryMin, retryMax = 10 * time.Second, 15 * time.Minute

// actor takes the scheduled backups. It runs one job at a time, so that blocked jobs cannot pile up.
type actor struct {
	cfg    *Config
	client *Client
	self   actors.Self[message]
	// ready is set once the member serves clients, and due when the backup timer fires. A backup begins when both are set.
	ready, due bool
	retry      time.Duration
	attempt    *attempt // nil between backups
}

// attempt is the backup under way.
type attempt struct {
	job    string
	series *series
	began  time.Time
	// The job sets moved whenever it makes progress. movedAt is when the actor last found moved set, or started the job.
	moved   atomic.Bool
	movedAt time.Time
	// givenUp is the reason why the actor has cancelled the job, or nil. If it is set, the failure has already been
	// counted.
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

// check cancels the running backup if it has stalled, or if the member's disk is full. It counts the failure at once,
// because the cancelled job may never return.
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

// resume schedules the first backup after a start, based on the age of the newest existing backup. s is nil if the
// backup directory is unreadable. The first attempt then reports that error.
func (a *actor) resume(s *series) {
	if s != nil && len(s.files) > 0 {
		now := a.self.Now()
		if age := now.Sub(s.newest().taken); age >= 0 { // a negative age means that the clock went back
			a.client.newest.Store(new(now.Add(-age))) // derived from now, so it follows the monotonic clock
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
	// Wait for at least half the interval, even if the backup took longer than the interval.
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

// schedule ends the current attempt, and sets the timer for the next backup.
func (a *actor) schedule(after time.Duration) {
	a.attempt = nil
	a.self.Disarm("check")
	a.self.Arm("backup", after, backupDue{})
}
