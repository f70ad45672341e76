package backend

import (
	"cmp"
	"context"
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// pauseFunc is actors.Pause or noPause.
type pauseFunc func(context.Context, time.Duration) error

// noPause is for a job that others wait for. It only notices a cancellation.
func noPause(ctx context.Context, _ time.Duration) error { return context.Cause(ctx) }

// pacer returns what a job calls between two batches. That reports progress, and lets others through for a share of
// the time that the batch took. It fails once the job is cancelled.
func pacer(ctx context.Context, now func() time.Time, pause pauseFunc) func() error {
	since := now()
	return func() error {
		actors.Progress(ctx)
		err := pause(ctx, min(time.Duration(float64(now().Sub(since))*copyRest), copyRestMax))
		since = now()
		return err
	}
}

// restingView is a view whose scans rest, for reading all of a file beside the work of others.
type restingView struct {
	dbfile.FileView
	rest    func() error
	left    func() error // if set, its error ends a scan at the next rest
	pending int          // bytes since the last rest
}

func (v *restingView) callerLeft() error {
	if v.left == nil {
		return nil
	}
	return v.left()
}

// Scan implements FileView.
func (v *restingView) Scan(bucket proto.Bucket, from, to []byte, f func(key, value []byte) bool) error {
	var stopped error
	err := v.FileView.Scan(bucket, from, to, func(key, value []byte) bool {
		if v.pending += len(key) + len(value); v.pending >= hashBatchBytes {
			v.pending = 0
			if stopped = cmp.Or(v.rest(), v.callerLeft()); stopped != nil {
				return false
			}
		}
		return f(key, value)
	})
	return cmp.Or(stopped, err)
}
