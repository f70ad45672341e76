package fair

import (
	"context"
	"sync/atomic"
	"time"

	"troupe/actors"
)

const (
	// resizeInterval is how often the capacity of the gate for writes is recalculated while calls wait, even if no write
	// ends.
	resizeInterval = time.Millisecond
	resizeTimer    = "resize"
)

// queueBound limits a gate's mailbox. The limit is needed because the tickets of calls whose clients have left stay
// queued, and the memory pool no longer accounts for them.
var queueBound = actors.Bound{Messages: 128 << 10, Bytes: 64 << 20}

// gate is a weighted semaphore with a fair queue. It consists of an actor, whose mailbox is the queue, and of the
// counters that calls share with that actor.
type gate struct {
	name     string
	index    int
	capacity atomic.Int64
	// resize recalculates the capacity. It is nil if the capacity is fixed.
	resize  func()
	clients *clients
	ref     actors.Ref[*ticket]

	// used is the total weight, and passed the number, of the calls that have passed the gate and not left yet.
	used, passed atomic.Int64
	// waiting counts the tickets in the mailbox.
	waiting atomic.Int64
}

// ticket is a waiting call. A nil ticket only wakes the actor.
type ticket struct {
	queue        *actors.FairQueue[*ticket]
	weight, cost int64
	// decided is set by whichever comes first: the actor when it sends the result, or the call when it gives up.
	decided atomic.Bool
	result  chan error
}

// Abort implements actors.Aborter.
func (t *ticket) Abort(err error) {
	if t != nil && t.decided.CompareAndSwap(false, true) {
		t.result <- err
	}
}

var policy = actors.Lanes(actors.Reject[*ticket](actors.Bound{Messages: 16, Bytes: 1 << 10}),
	actors.Fair(queueBound, func(t *ticket) (*actors.FairQueue[*ticket], int64) { return t.queue, t.cost }))

func (g *gate) spawn(system *actors.System) (err error) {
	g.ref, err = system.Spawn(actors.Spec[*ticket]{Name: g.name, Policy: policy,
		Behavior: func() actors.Behavior[*ticket] { return g },
		Tick:     func(int) *ticket { return nil }})
	return err
}

// tryPass takes weight from the capacity of the gate, a weighted semaphore, without waiting, and reports whether it
// succeeded. It fails if the gate is full or other calls are waiting.
//
// If no call waits and the gate is not full, a call passes even if its weight exceeds the remaining capacity. Otherwise
// a call that weighs more than the whole capacity would wait forever. For example, with 7 of 8 MiB in use, an upload of
// 2 MiB passes, and the next upload waits.
func (g *gate) tryPass(weight int64) bool {
	for g.waiting.Load() == 0 {
		used := g.used.Load()
		if g.full(used) {
			break
		}
		if g.used.CompareAndSwap(used, used+weight) {
			g.passed.Add(1)
			return true
		}
	}
	return false
}

// wait queues a call until it may pass the gate. It returns the caller's queue, to which the call's final cost is
// charged. A timeout of 0 means no timeout.
func (g *gate) wait(ctx context.Context, who Caller, weight, cost int64, timeout time.Duration) (
	*actors.FairQueue[*ticket], error) {
	queue, _ := who.queue(g)
	t := &ticket{queue: queue, weight: weight, cost: cost, result: make(chan error, 1)}
	first := g.waiting.Add(1) == 1
	err := g.ref.Tell(actors.Normal, t)
	if err != nil {
		g.waiting.Add(-1)
		return nil, err
	}
	if first {
		g.ref.Tick()
	}
	var expired <-chan time.Time
	if timeout > 0 {
		timer := time.NewTimer(timeout)
		defer timer.Stop()
		expired = timer.C
	}
	select {
	case err := <-t.result:
		return t.queue, err
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-expired:
		err = context.DeadlineExceeded
	}
	if !t.decided.CompareAndSwap(false, true) && <-t.result == nil {
		g.free(weight)
	}
	return nil, err
}

func (g *gate) free(weight int64) {
	g.passed.Add(-1)
	if !g.full(g.used.Add(-weight)) && g.waiting.Load() > 0 {
		g.ref.Tick()
	}
}

// claim is the weight that one call holds at one gate, with the cost that the call was expected to have.
type claim struct {
	gate         *gate
	weight, cost int64
	// queue is the caller's fair queue, which is charged for the call's cost. It is nil if the call found the gate free,
	// because a client is not charged for work that delays nobody. A scan in Gates.reservedScan is charged although it has
	// not waited.
	queue *actors.FairQueue[*ticket]
}

func (c *claim) leave(cost int64) {
	if c.queue != nil && cost != c.cost {
		c.queue.Charge(cost - c.cost)
	}
	c.gate.free(c.weight)
}

// Start implements actors.Behavior.
func (*gate) Start(self actors.Self[*ticket]) error {
	self.Hold(true)
	return nil
}

// Stop implements actors.Behavior.
func (*gate) Stop() {}

// Handle implements actors.Behavior.
func (g *gate) Handle(self actors.Self[*ticket], batch []*ticket) {
	for _, t := range batch {
		if t != nil {
			g.admit(t)
		}
	}
	waiting := g.waiting.Load() > 0
	if waiting && g.resize != nil && !self.Armed(resizeTimer) {
		g.resize()
		self.Arm(resizeTimer, resizeInterval, nil)
	}
	self.Hold(!waiting || g.full(g.used.Load()))
}

func (g *gate) full(used int64) bool {
	return used >= g.capacity.Load() || g.passed.Load() >= passedMax
}

func (g *gate) admit(t *ticket) {
	defer g.waiting.Add(-1)
	if !t.decided.CompareAndSwap(false, true) {
		t.queue.Charge(-t.cost)
		return
	}
	g.passed.Add(1)
	g.used.Add(t.weight)
	t.result <- nil
}
