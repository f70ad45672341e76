package conn

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/tap"
)

// arrivalsPerTurn is how many calls a connection's reader goroutine starts before it yields to other goroutines.
const arrivalsPerTurn = 32

// PaceArrivals returns a function that grpc-go runs in a connection's reader goroutine before it starts each handler.
// The function yields the processor after every arrivalsPerTurn calls. It also exempts the connection from being
// evicted for new connections, if the Budget allows.
//
// One read from a socket can contain thousands of small calls. Without the yield, all their handlers would become
// runnable at once. Every step of every other client's call would then wait behind them in Go's run queue, before the
// fair queues (package fair) could order them.
//
// Yielding costs throughput, so it stops once a single connection has made all calls for a second.
func PaceArrivals() tap.ServerInHandle {
	var last atomic.Pointer[Conn]
	var switched atomic.Int64
	began := time.Now()
	return func(ctx context.Context, _ *tap.Info) (context.Context, error) {
		c := Of(ctx)
		if c != nil && !c.Kept() {
			c.set.mu.Lock()
			c.keep()
			c.set.mu.Unlock()
		}
		if last.Swap(c) != c {
			switched.Store(int64(time.Since(began)))
		}
		if c != nil && c.arrivals.Add(1)%arrivalsPerTurn == 0 &&
			time.Since(began)-time.Duration(switched.Load()) < time.Second {
			runtime.Gosched()
		}
		return ctx, nil
	}
}
