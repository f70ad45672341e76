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

// waitMax is how long a read waits for memory while no waiter is served. It is longer than the eviction of stalled
// clients takes.
const waitMax = 30 * time.Second

// growthWaitMax is how long a read that is larger than the whole pool waits, in case a new measurement of the memory
// raises the capacity.
const growthWaitMax = 3 * time.Second

// message is an input of the core.
type message interface {
	apply(c *core, now time.Time)
}

// reply is a channel of capacity 1 that receives the single response to a message.
type reply chan error

// effects are the outputs of one step.
type effects struct {
	responses []response
	evictions []eviction
	// needsCheck asks the actor to deliver a check message within checkInterval.
	needsCheck bool
	// remeasure asks the actor to measure the memory again, which may free capacity for waiters.
	remeasure bool
}

type response struct {
	to  reply
	err error
}

// core is the state of the gateway actor.
type core struct {
	pool *pool
	// sessions maps each open session to its connection's Output at the last check that found the client reading.
	sessions map[*Session]conn.Output
	// queues holds the waiters of each session. An empty queue stays in the map until the next check, so that the check
	// sees that memory has been short.
	queues   map[*Session]*list.List
	arrivals uint64
	granted  time.Time // when a waiter was last served

	limits        *Limits
	downloads     []*Download // the downloads that have a slot
	nextDownloads []*Download // the downloads that wait for a slot, in order of arrival
	drains        []drain
	out           effects
}

func newCore(p *pool, limits *Limits) *core {
	return &core{pool: p, limits: limits, sessions: make(map[*Session]conn.Output),
		queues: make(map[*Session]*list.List)}
}

// step applies a batch of messages, then serves every waiter, download and drain that can be served, and returns the
// effects.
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

// grant tries to reserve memory for the first waiting response in each connection's queue, starting with the
// connections that hold the fewest response bytes. It reports whether any response has got its memory.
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

// waiter is the message with which a handler asks for memory for a response. It stays queued until it is served or
// rejected.
type waiter struct {
	reply       reply
	reservation *Reservation
	bytes       int64

	// The core sets the following fields.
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

// enqueue adds w, a response that waits for memory, to its connection's queue, ahead of any responses at the end that
// need more than twice as much memory. A connection's watch events then do not wait behind a huge Range response on the
// same connection.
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

// expire rejects the reads that have waited too long for memory, and removes empty queues.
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

// cancelled is the message that removes a waiter from its queue, unless the waiter has already got its response.
type cancelled struct{ waiter *waiter }

func (m cancelled) apply(c *core, _ time.Time) {
	if m.waiter.element != nil {
		c.dequeue(m.waiter, context.Canceled)
	}
}

// released is the actor's tick message, which only makes the core run a step. It is sent when a counter has gone down,
// or when memory is tight.
type released struct{}

func (released) apply(*core, time.Time) {}

type opened struct{ session *Session }

func (m opened) apply(c *core, _ time.Time) { c.sessions[m.session] = conn.Output{} }

// closed is the message that removes a session. The session's waiters stay queued until their own calls cancel them.
type closed struct{ session *Session }

func (m closed) apply(c *core, _ time.Time) { delete(c.sessions, m.session) }

// drain is the message that asks for a reply as soon as count is zero.
type drain struct {
	reply reply
	count *atomic.Int64
}

func (m drain) apply(c *core, _ time.Time) {
	c.pool.draining.Store(true)
	c.drains = append(c.drains, m)
}
