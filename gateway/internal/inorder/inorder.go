// Package inorder runs the slow calls of one stream concurrently, and sends their results in the order of the calls.
//
// For example, a lease renewal can take a round trip to the leader. If a keepalive stream handled one renewal at a
// time, it could renew only a few leases a second on a slow network. While calls are fast, they run one by one on the
// stream's own goroutine, which is cheaper.
package inorder

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// slowCall is the threshold for a slow call. After a call that takes this long, the next calls run concurrently.
	slowCall = 2 * time.Millisecond
	// streamCallsMax limits the concurrent calls of one stream. It allows 6,800 calls a second at a round trip of 600 ms.
	streamCallsMax = 4096
	// callsMax limits the concurrent calls of all streams together. Each such call has a goroutine until its result is
	// sent. At this limit or at streamCallsMax, a stream waits for its own oldest call. If it has none, it runs the new
	// call on its own goroutine.
	callsMax = 4 * streamCallsMax
)

// Budget counts the concurrent calls of all streams of a server. The zero value is ready for use.
type Budget struct{ used atomic.Int64 }

func (b *Budget) take() bool {
	if b.used.Add(1) > callsMax {
		b.used.Add(-1)
		return false
	}
	return true
}

// Calls runs the calls of one stream. Only one goroutine may use its methods.
type Calls[R any] struct {
	budget *Budget
	send   func(R, time.Duration) error
	fail   func(error)
	// unsent has a channel for each concurrent call, oldest first. The channel is closed once the call's result has been
	// sent or dropped.
	unsent []chan struct{}
	slow   atomic.Bool

	mu  sync.Mutex
	err error
}

// New returns the Calls for a stream.
//
// send gets each result, and the time for which the result has waited for earlier results. send is never called
// concurrently, and never after an error.
//
// fail is called with the stream's first error, if a concurrent call or its send has caused that error. fail must make
// the stream's other calls return.
func New[R any](budget *Budget, send func(R, time.Duration) error, fail func(error)) *Calls[R] {
	return &Calls[R]{budget: budget, send: send, fail: fail}
}

// Do runs call and sends its result. Both may happen after Do has returned. If Do returns an error, the stream must
// end.
func (c *Calls[R]) Do(call func() (R, error)) error {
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

// finish sends a result after all earlier results have been sent. It returns the stream's first error.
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
