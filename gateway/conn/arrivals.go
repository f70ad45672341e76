package conn

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/tap"
)

// arrivalsPerTurn is how many calls of one connection begin before its reader lets other goroutines run.
const arrivalsPerTurn = 32

// PaceArrivals returns a function that grpc-go runs in a connection's reader before it starts a handler. One read can
// hold thousands of small calls. Without a pause all their handlers would be runnable at once, and each step of every
// other client's call would wait behind them, before any gate has seen them. It also has the connection kept.
//
// The pause costs throughput, so there is none once a single connection has made all calls for a second.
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
