package conn

import (
	"context"
	"runtime"

	"google.golang.org/grpc/tap"
)

// arrivalsPerTurn is how many calls of one connection begin before its reader lets other goroutines run.
const arrivalsPerTurn = 32

// PaceArrivals returns a function that grpc-go runs in a connection's reader before it starts a handler. One read can
// hold thousands of small calls. Without a pause all their handlers would be runnable at once, and each step of every
// other client's call would wait behind them, before any gate has seen them. There is none while alone reports true.
// The function also has the connection kept.
func PaceArrivals(alone func() bool) tap.ServerInHandle {
	return func(ctx context.Context, _ *tap.Info) (context.Context, error) {
		c := Of(ctx)
		if c != nil && !c.Kept() {
			c.set.mu.Lock()
			c.keep()
			c.set.mu.Unlock()
		}
		if c != nil && c.arrivals.Add(1)%arrivalsPerTurn == 0 && !alone() {
			runtime.Gosched()
		}
		return ctx, nil
	}
}
