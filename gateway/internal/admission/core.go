package admission

import (
	"cmp"
	"container/list"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"troupe/gateway/conn"
)

// waitMax is how long a read waits while the queue does not move. Evictions take less.
const waitMax = 30 * time.Second

// growthWaitMax is how long a read that is larger than the pool waits for new measurements to find more capacity.
const growthWaitMax = 3 * time.Second

// message is an input of the core.
type message interface {
	apply(c *core, now time.Time)
}

// reply receives the one answer to a message. Its capacity is 1.
type reply chan error

// effects are the outputs of one step.
type effects struct {
	responses []response
	evictions []eviction
	// needsCheck asks for a check within checkInterval.
	needsCheck bool
	// remeasure asks for a new measurement of the memory, which may let waiters go on.
	remeasure bool
}

type response struct {
	to  reply
	err error
}

// core is the state of the gateway actor.
type core struct {
	pool *pool
	// sessions has each session's output at the last check that saw it read.
	sessions map[*Session]conn.Output
	// queues has each session's waiters. An empty queue stays until the next check, as evidence of a shortage.
	queues   map[*Session]*list.List
	arrivals uint64
	granted  time.Time // when a waiter was last served

	limits        *Limits
	downloads     []*Download // those that have a slot
	nextDownloads []*Download // those that wait, in order of arrival
	drains        []drain
	out           effects
}

func newCore(p *pool, limits *Limits) *core {
	return &core{pool: p, limits: limits, sessions: make(map[*Session]conn.Output),
		queues: make(map[*Session]*list.List)}
}

// step handles messages, then serves everybody who can be served.
func (c *core) step(now time.Time, batch ...message) effects {
	c.out = effects{}
	for _, m := range batch {
		m.apply(c, now)
	}
	for again := true; again; {
		again = c.grant(now)
	}
	c.startDownloads(now)
	c.drains = slices.DeleteFunc(c.drains, func(d drain) bool {
		done := d.count.Load() == 0
		if done {
			c.addResponse(d.reply, nil)
		}
		return done
	})
	waiting := len(c.queues) > 0 || len(c.nextDownloads) > 0
	c.out.needsCheck = waiting || c.pool.tight()
	return c.out
}

func (c *core) addResponse(to reply, err error) {
	c.out.responses = append(c.out.responses, response{to, err})
}

// grant serves the head of each queue if it fits, first those whose sessions hold least. It reports whether any did.
func (c *core) grant(now time.Time) (served bool) {
	var heads []*waiter
	for s, queue := range c.queues {
		if queue.Len() > 0 {
			w := queue.Front().Value.(*waiter)
			w.sessionBytes = s.responseBytes.Load()
			heads = append(heads, w)
		}
	}
	slices.SortFunc(heads, func(a, b *waiter) int {
		return cmp.Or(cmp.Compare(a.sessionBytes, b.sessionBytes), cmp.Compare(a.arrival, b.arrival))
	})
	var owed int64
	for _, w := range heads {
		if w.reservation.grow(w.bytes, 0, headroomBehind(owed)) {
			c.granted = now
			served = true
			c.dequeue(w, nil)
		} else if owed == 0 && w.sessionBytes <= allowanceBytes {
			owed = w.bytes
		}
	}
	c.pool.owed.Store(owed)
	return served
}

// waiter asks for memory for a response.
type waiter struct {
	reply       reply
	reservation *Reservation
	bytes       int64

	// The core sets these.
	element      *list.Element // nil unless queued
	arrival      uint64
	since        time.Time
	sessionBytes int64
}

func (w *waiter) apply(c *core, now time.Time) {
	s := w.reservation.session
	if c.queues[s] == nil {
		c.queues[s] = list.New()
	}
	c.arrivals++
	w.arrival, w.since = c.arrivals, now
	w.element = enqueue(c.queues[s], w)
	c.pool.queued.Add(1)
}

// enqueue lets a waiter pass those that are much larger, so that a connection's events do not wait for its huge list.
func enqueue(queue *list.List, w *waiter) *list.Element {
	for e := queue.Back(); e != nil; e = e.Prev() {
		if e.Value.(*waiter).bytes <= 2*w.bytes {
			return queue.InsertAfter(w, e)
		}
	}
	return queue.PushFront(w)
}

func (c *core) dequeue(w *waiter, err error) {
	c.queues[w.reservation.session].Remove(w.element)
	w.element = nil
	c.pool.queued.Add(-1)
	c.addResponse(w.reply, err)
}

// expire refuses the reads that have waited too long, and forgets empty queues.
func (c *core) expire(now time.Time) {
	for s, queue := range c.queues {
		for e := queue.Front(); e != nil; {
			w := e.Value.(*waiter)
			e = e.Next()
			waited := now.Sub(w.since)
			standsStill := min(waited, now.Sub(c.granted)) >= waitMax
			tooLarge := waited >= growthWaitMax && !couldFit(w.bytes, c.pool.capacity.Load())
			switch {
			case w.reservation.kind != Response:
			case tooLarge && c.pool.quiet():
				c.dequeue(w, ErrExceedsMemory)
			case tooLarge || standsStill:
				c.dequeue(w, ErrTooManyAnswers)
			}
		}
		if queue.Len() == 0 {
			delete(c.queues, s)
		}
	}
}

// cancelled withdraws a waiter, unless it has been answered.
type cancelled struct{ waiter *waiter }

func (m cancelled) apply(c *core, _ time.Time) {
	if m.waiter.element != nil {
		c.dequeue(m.waiter, context.Canceled)
	}
}

// released is the tick: a counter has gone down, or memory is tight.
type released struct{}

func (released) apply(*core, time.Time) {}

type opened struct{ session *Session }

func (m opened) apply(c *core, _ time.Time) { c.sessions[m.session] = conn.Output{} }

// closed ends a session. Its waiters are cancelled by their calls.
type closed struct{ session *Session }

func (m closed) apply(c *core, _ time.Time) { delete(c.sessions, m.session) }

// drain asks for an answer when a counter is zero.
type drain struct {
	reply reply
	count *atomic.Int64
}

func (m drain) apply(c *core, _ time.Time) {
	c.pool.draining.Store(true)
	c.drains = append(c.drains, m)
}
