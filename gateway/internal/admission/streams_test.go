package admission

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

func TestEndStreams_HandlersRunBeforeAllHaveBeenWoken(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const streams = 100 * endsPerYield
	s := newWorld(gib).open()
	var handlers sync.WaitGroup
	var woken atomic.Int64
	var most int64
	for range streams {
		ctx, end := context.WithCancelCause(t.Context())
		s.AddStream(ctx, func(cause error) {
			most = max(most, woken.Add(1))
			end(cause)
		})
		handlers.Go(func() {
			<-ctx.Done()
			woken.Add(-1)
			s.RemoveStream(ctx)
		})
	}
	s.EndStreams()
	handlers.Wait()
	if most > streams/2 || s.Streams() != 0 {
		t.Errorf("%d of %d handlers were runnable at once, and %d are left", most, streams, s.Streams())
	}
}
