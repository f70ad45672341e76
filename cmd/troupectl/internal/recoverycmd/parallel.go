package recoverycmd

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"
)

// inParallel calls step for 0 to count-1, atOnce at a time, until one fails or ctx ends. It waits for running steps, so
// that their results can be reported.
func inParallel(ctx context.Context, atOnce, count int, step func(i int) error) error {
	steps, failed := errgroup.WithContext(ctx)
	steps.SetLimit(atOnce)
	for i := 0; i < count && failed.Err() == nil; i++ {
		steps.Go(func() error { return step(i) })
	}
	return errors.Join(steps.Wait(), ctx.Err())
}
