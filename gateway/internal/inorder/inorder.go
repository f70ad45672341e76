// Package inorder overlaps the slow calls of one stream, and sends their results in the order of the calls.
//
// A lease renewal can take a round trip between members. One at a time, a stream could renew only a few leases a
// second on a slow network. Calls that are fast run on the stream's own goroutine, which costs less.
package inorder

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// slowCall is the duration of a call after which the next ones overlap.
	slowCall = 2 * time.Millisecond
	// streamCallsMax bounds the overlapping calls of one stream: 6,800 a second at a round trip of 600 ms.
	streamCallsMax = 4096
	// callsMax bounds those of all streams. Each has a goroutine until its result is sent. Beyond either bound, a stream
	// waits for its own oldest call, or runs one call at a time.
	callsMax = 4 * streamCallsMax
	// yieldingCalls is the number of overlapping calls from which a stream yields the processor before it starts another.
	// Calls are also slow when they queue for the CPU. A flood would then fill callsMax with goroutines, whose stacks
	// take over 100 MiB, and complete no sooner. Yielding lets such calls finish first. It does not delay a stream whose
	// calls wait for the network, because those calls are not runnable.
	yieldingCalls = 256
)

// Budget counts the overlapping calls of a server. The zero value is ready for use.
type Budget struct{ used atomic.Int64 }

func (b *Budget) take() bool {
	if b.used.Add(1) > callsMax {
		b.used.Add(-1)
		return false
	}
	return true
}

// Calls are those of one stream. Only one goroutine may use its methods.
type Calls[R any] struct {
	budget *Budget
	send   func(R, time.Duration) error
	fail   func(error)
	// unsent has a channel for each overlapping call, oldest first, which is closed when the call is over.
	unsent []chan struct{}
	slow   atomic.Bool

	mu  sync.Mutex
	err error
}

// New returns the calls of a stream. send is told how long the result has waited for earlier ones. It is never called
// concurrently, nor after an error. fail is told the first error of an overlapping call, and must make the stream's
// other calls return.
func New[R any](budget *Budget, send func(R, time.Duration) error, fail func(error)) *Calls[R] {
	return &Calls[R]{budget: budget, send: send, fail: fail}
}

// Do runs a call and sends its result, possibly after it has returned. An error ends the stream.
func (c *Calls[R]) Do(call func() (R, error)) error {
	if len(c.unsent) > 0 && c.budget.used.Load() >= yieldingCalls {
		runtime.Gosched()
	}
	for len(c.unsent) > 0 && isClosed(c.unsent[0]) {
		c.unsent = c.unsent[1:]
	}
	for len(c.unsent) > 0 || c.slow.Load() {
		if len(c.unsent) < streamCallsMax && c.budget.take() {
			c.overlap(call)
			return c.failure()
		}
		if len(c.unsent) == 0 {
			break
		}
		<-c.unsent[0]
		c.unsent = c.unsent[1:]
	}
	result, err := c.timed(call)
	return c.finish(result, err, 0)
}

// Wait returns when all results are sent.
func (c *Calls[R]) Wait() error {
	if n := len(c.unsent); n > 0 {
		<-c.unsent[n-1]
	}
	return c.failure()
}

func (c *Calls[R]) overlap(call func() (R, error)) {
	var previous chan struct{}
	if n := len(c.unsent); n > 0 {
		previous = c.unsent[n-1]
	}
	over := make(chan struct{})
	c.unsent = append(c.unsent, over)
	go func() {
		defer close(over)
		defer c.budget.used.Add(-1)
		result, err := c.timed(call)
		ended := time.Now()
		if previous != nil {
			<-previous
		}
		if c.failure() == nil && c.finish(result, err, time.Since(ended)) != nil {
			c.fail(c.failure())
		}
	}()
}

func (c *Calls[R]) timed(call func() (R, error)) (R, error) {
	began := time.Now()
	result, err := call()
	c.slow.Store(time.Since(began) >= slowCall)
	return result, err
}

// finish sends a result whose turn it is, and returns the stream's first error.
func (c *Calls[R]) finish(result R, err error, held time.Duration) error {
	if first := c.failure(); first != nil {
		return first
	}
	if err == nil {
		err = c.send(result, held)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
	return err
}

func (c *Calls[R]) failure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
