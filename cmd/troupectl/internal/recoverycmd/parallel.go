package recoverycmd

import (
	"context"
	"errors"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// inParallel calls step for 0 to count-1, atOnce at a time, until one fails or ctx ends. It waits for running steps, so
// that their results can be reported.
//
// Each goroutine takes many steps, because a new one would have to grow its stack again for each gRPC call.
func inParallel(ctx context.Context, atOnce, count int, step func(i int) error) error {
	workers, failed := errgroup.WithContext(ctx)
	var taken atomic.Int64
	for range min(atOnce, count) {
		workers.Go(func() error {
			for failed.Err() == nil {
				i := int(taken.Add(1)) - 1
				if i >= count {
					break
				}
				if err := step(i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return errors.Join(workers.Wait(), ctx.Err())
}
