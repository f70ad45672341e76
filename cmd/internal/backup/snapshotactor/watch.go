package snapshotactor

import (
	"context"
	"fmt"
	"time"

	"troupe/cmd/internal/backup/snapshotfile"
)

// Watch runs a job that copies the source, and cancels it if it stalls or the member's disk is full. failed is called
// as soon as that is noticed, but Watch returns only once the job does, so that blocked goroutines cannot pile up.
func Watch(ctx context.Context, source Source, failed func(error),
	job func(context.Context, snapshotfile.Progress) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(stallTimeout, func() { cancel(fmt.Errorf("no progress for %v", stallTimeout)) })
	defer stalled.Stop()
	done := make(chan error, 1)
	go func() { done <- job(ctx, func(_, _ int64) { stalled.Reset(stallTimeout) }) }()
	for check := time.Tick(checkInterval); ; {
		select {
		case <-check:
			if source.DiskFull() {
				cancel(errDiskFull)
			}
		case <-ctx.Done():
			if failed(context.Cause(ctx)); <-done == nil {
				return nil
			}
			return context.Cause(ctx)
		case err := <-done:
			if err != nil {
				failed(err)
			}
			return err
		}
	}
}
