package recoverycmd

import (
	"context"
	"errors"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// inParallel calls step for each i from 0 to count-1, with up to atOnce calls running concurrently. It starts no
// further calls once a call has failed or ctx has ended. It always waits for the running calls, so that the caller can
// report their results.
//
// Each goroutine runs many steps. With one goroutine per step, every gRPC call would have to grow a new stack.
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
