package fair

import (
	"context"
	"sync/atomic"
	"time"

	"troupe/actors"
)

const (
	// idleInterval is how often a gate with waiting calls looks whether the member is idle.
	idleInterval = time.Millisecond
	idleTimer    = "idle"
)

// queueBound is above what the limits on calls let in. Only calls whose clients have left can fill it.
var queueBound = actors.Bound{Messages: 128 << 10, Bytes: 64 << 20}

// gate is the part of a gate that calls share with its actor.
type gate struct {
	name     string
	index    int
	capacity int64
	// idle is nil if the capacity is all there is.
	idle func() bool
	// company is nil if a lone client gets no allowance.
	company *company
	clients *clients
	ref     actors.Ref[*ticket]

	// used and passed are the weight and the number of the calls that have passed and not left.
	used, passed atomic.Int64
	// waiting counts the tickets in the mailbox.
	waiting atomic.Int64
}

// ticket is a waiting call. A nil ticket only wakes the actor.
type ticket struct {
	queue        *actors.FairQueue[*ticket]
	weight, cost int64
	// decided is set by the actor when it answers, or by the call when it gives up.
	decided atomic.Bool
	answer  chan error
}

// Abort implements actors.Aborter.
func (t *ticket) Abort(err error) {
	if t != nil && t.decided.CompareAndSwap(false, true) {
		t.answer <- err
	}
}

var policy = actors.Lanes(actors.Reject[*ticket](actors.Bound{Messages: 16, Bytes: 1 << 10}),
	actors.Fair(queueBound, func(t *ticket) (*actors.FairQueue[*ticket], int64) { return t.queue, t.cost }))

func (g *gate) spawn(system *actors.System) (err error) {
	g.ref, err = actors.Spawn(system, actors.Spec[*ticket]{Name: "gateway/" + g.name, Policy: policy,
		Behavior: func() actors.Behavior[*ticket] { return &keeper{gate: g} },
		Tick:     func(int) *ticket { return nil }})
	return err
}

// tryPass takes a part of the capacity if nobody waits. One call may exceed it, so none is too large.
func (g *gate) tryPass(weight int64) bool {
	for g.waiting.Load() == 0 {
		used := g.used.Load()
		if used >= g.capacity {
			break
		}
		if g.used.CompareAndSwap(used, used+weight) {
			g.passed.Add(1)
			return true
		}
	}
	return false
}

// wait queues a call until it may pass, and returns the queue to charge. A patience of 0 has no end.
func (g *gate) wait(ctx context.Context, who Caller, weight, cost int64, patience time.Duration) (
	*actors.FairQueue[*ticket], error) {
	t := &ticket{queue: who.queue(g), weight: weight, cost: cost, answer: make(chan error, 1)}
	first := g.waiting.Add(1) == 1
	err := g.ref.Tell(actors.Normal, t)
	if err != nil {
		g.waiting.Add(-1)
		return nil, err
	}
	if first {
		g.ref.Tick()
	}
	var timeout <-chan time.Time
	if patience > 0 {
		timer := time.NewTimer(patience)
		defer timer.Stop()
		timeout = timer.C
	}
	select {
	case err := <-t.answer:
		return t.queue, err
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-timeout:
		err = context.DeadlineExceeded
	}
	if !t.decided.CompareAndSwap(false, true) && <-t.answer == nil {
		g.free(weight)
	}
	return nil, err
}

func (g *gate) free(weight int64) {
	g.passed.Add(-1)
	if g.used.Add(-weight) < g.capacity && g.waiting.Load() > 0 {
		g.ref.Tick()
	}
}

// claim is a call's part of one gate.
type claim struct {
	gate         *gate
	weight, cost int64
	// queue is nil if the call did not wait. What a client uses while nothing is short is not held against it.
	queue *actors.FairQueue[*ticket]
	// extra is set if the weight is taken from there instead.
	extra *extra
}

func (c *claim) leave(cost int64) {
	if c.extra != nil {
		c.extra.used.Add(-c.weight)
		return
	}
	if c.queue != nil && cost != c.cost {
		c.queue.Charge(cost - c.cost)
	}
	c.gate.free(c.weight)
}

// keeper is the actor of a gate.
type keeper struct {
	gate *gate
	// spare is the weight that may pass beyond the capacity, earned by idle time until looked. It may be a debt.
	spare  int64
	looked time.Time
}

// Start implements actors.Behavior.
func (*keeper) Start(self actors.Self[*ticket]) error {
	self.Hold(true)
	return nil
}

// Stop implements actors.Behavior.
func (*keeper) Stop() {}

// Handle implements actors.Behavior.
func (k *keeper) Handle(self actors.Self[*ticket], batch []*ticket) {
	g := k.gate
	for _, t := range batch {
		if t != nil {
			k.admit(t)
		}
	}
	waiting := g.waiting.Load() > 0
	open := waiting && g.used.Load() < g.capacity
	if waiting && !open && g.idle != nil {
		k.earn(self.Now())
		open = k.spare > 0 && g.passed.Load() < writesMax
		if !self.Armed(idleTimer) {
			self.Arm(idleTimer, idleInterval, nil)
		}
	}
	self.Hold(!open)
}

func (k *keeper) admit(t *ticket) {
	g := k.gate
	defer g.waiting.Add(-1)
	if !t.decided.CompareAndSwap(false, true) {
		t.queue.Charge(-t.cost)
		return
	}
	if g.passed.Add(1); g.used.Add(t.weight)-t.weight >= g.capacity {
		k.spare -= t.weight
	}
	t.answer <- nil
}

// earn turns the time since the last look into spare weight if the member is idle now.
func (k *keeper) earn(now time.Time) {
	elapsed := now.Sub(k.looked)
	if elapsed < idleInterval/2 {
		return
	}
	if k.looked = now; k.gate.idle() {
		k.spare = min(k.spare+int64(elapsed), k.gate.capacity)
	} else {
		k.spare = min(k.spare, 0)
	}
}
