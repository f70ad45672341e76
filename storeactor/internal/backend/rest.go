package backend

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// Traffic tells long work whether there are requests to pause for. Any goroutine may use it.
type Traffic struct {
	noted atomic.Bool
	// until is when the last request that Pause has seen stops counting.
	until atomic.Pointer[time.Time]
}

// Note records a read or a write. It reads no clock, and stores only once between two calls of Pause.
func (t *Traffic) Note() {
	if !t.noted.Load() {
		t.noted.Store(true)
	}
}

// Pause returns how much of a wanted pause is worth making: none on an idle member.
func (t *Traffic) Pause(now time.Time, wanted time.Duration) time.Duration {
	if t.noted.Swap(false) {
		t.until.Store(new(now.Add(idleAfter)))
	}
	if until := t.until.Load(); until == nil || now.After(*until) {
		return 0
	}
	return min(wanted, pauseMax)
}

// pacer returns what a job calls between two batches. That reports progress, and lets requests through for a share of
// the time that the batch took. It fails once the job is cancelled.
func (e *environment) pacer(ctx context.Context) func() error {
	since := e.self.Now()
	return func() error {
		actors.Progress(ctx)
		now := e.self.Now()
		err := e.cfg.pause(ctx, e.cfg.Traffic.Pause(now, now.Sub(since)/workPerPause))
		since = e.self.Now()
		return err
	}
}

// restingView is a view whose scans rest, for reading all of a file beside the work of others.
type restingView struct {
	dbfile.FileView
	rest    func() error // its error ends a scan
	pending int          // bytes since the last rest
}

// Scan implements FileView.
func (v *restingView) Scan(bucket proto.Bucket, from, to []byte, f func(key, value []byte) bool) error {
	var stopped error
	err := v.FileView.Scan(bucket, from, to, func(key, value []byte) bool {
		v.pending += len(key) + len(value)
		if v.pending >= hashBatchBytes {
			v.pending, stopped = 0, v.rest()
		}
		return stopped == nil && f(key, value)
	})
	return cmp.Or(stopped, err)
}
