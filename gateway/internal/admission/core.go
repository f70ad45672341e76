package admission

import (
	"cmp"
	"container/list"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"troupe/gateway/internal/conn"
)

// waitMax is how long a read or a request waits while its queue does not move. Evictions take less.
const waitMax = 30 * time.Second

// message is an input of the core.
type message interface {
	apply(c *core, now time.Time)
}

// reply receives the one answer to a message. Its capacity is 1.
type reply chan error

// effects are the outputs of one step.
type effects struct {
	answers   []answer
	evictions []eviction
	// needsCheck asks for a check within checkInterval.
	needsCheck bool
}

type answer struct {
	to  reply
	err error
}

// core is the state of the gateway actor.
type core struct {
	budget *budget
	// sessions has each session's output at the last check that saw it read.
	sessions map[*Session]conn.Output
	// queues has the waiters in order of arrival. An empty queue stays until the next check, as evidence of a shortage.
	queues   map[queueKey]*list.List
	arrivals uint64
	granted  [shares]time.Time // when a waiter was last served

	limits        *Limits
	downloads     []*Download // those that have a slot
	nextDownloads []*Download // those that wait, in order of arrival
	drains        []drain
	out           effects
}

type queueKey struct {
	session *Session
	share   share
}

func newCore(b *budget, limits *Limits) *core {
	return &core{budget: b, limits: limits, sessions: make(map[*Session]conn.Output),
		queues: make(map[queueKey]*list.List)}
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
			c.answer(d.reply, nil)
		}
		return done
	})
	waiting := len(c.queues) > 0 || len(c.nextDownloads) > 0
	c.out.needsCheck = waiting || c.budget.overdrawn[responses].Load() || c.budget.overdrawn[bulk].Load()
	return c.out
}

func (c *core) answer(to reply, err error) { c.out.answers = append(c.out.answers, answer{to, err}) }

// grant serves the head of each queue if it fits, first those whose sessions hold least. It reports whether any did.
func (c *core) grant(now time.Time) (served bool) {
	var heads []*waiter
	for key, queue := range c.queues {
		if queue.Len() == 0 {
			continue
		}
		w := queue.Front().Value.(*waiter)
		fits := func(from share) bool { return c.budget.fits(from, c.budget.used[from].Load(), w.bytes) }
		if fits(key.share) || key.session.mayUseReserve(key.share, 0, w.bytes) && fits(reserve) {
			w.rank = key.session.held[key.share].Load()
			heads = append(heads, w)
		}
	}
	slices.SortFunc(heads, func(a, b *waiter) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.arrival, b.arrival))
	})
	for _, w := range heads {
		if w.reservation.grow(w.bytes, true) {
			c.granted[w.share], served = now, true
			c.dequeue(w, nil)
		}
	}
	return served
}

// waiter asks for memory for a request or a response.
type waiter struct {
	reply       reply
	reservation *Reservation
	bytes       int64

	// The core sets these.
	queueKey
	element *list.Element // nil unless queued
	arrival uint64
	since   time.Time
	rank    int64
}

func (w *waiter) apply(c *core, now time.Time) {
	r := w.reservation
	w.queueKey = queueKey{r.session, c.budget.shareOf(r.kind, w.bytes)}
	if c.queues[w.queueKey] == nil {
		c.queues[w.queueKey] = list.New()
	}
	c.arrivals++
	w.element, w.arrival, w.since = c.queues[w.queueKey].PushBack(w), c.arrivals, now
	c.countQueued(w, 1)
}

func (c *core) dequeue(w *waiter, err error) {
	c.queues[w.queueKey].Remove(w.element)
	w.element = nil
	c.countQueued(w, -1)
	c.answer(w.reply, err)
}

func (c *core) countQueued(w *waiter, change int) {
	c.budget.queued[w.share].Add(int64(change))
	w.session.queued[w.share].Add(int64(change))
}

// expire refuses the reads and requests that have waited too long, and forgets empty queues.
func (c *core) expire(now time.Time) {
	for key, queue := range c.queues {
		for e := queue.Front(); e != nil && now.Sub(c.granted[key.share]) >= waitMax; {
			w := e.Value.(*waiter)
			e = e.Next()
			switch kind := w.reservation.kind; {
			case now.Sub(w.since) < waitMax:
			case kind < Response:
				c.dequeue(w, ErrTooManyCalls)
			case kind == Response:
				c.dequeue(w, ErrTooManyAnswers)
			}
		}
		if queue.Len() == 0 {
			delete(c.queues, key)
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

// released is the tick: a counter has gone down, or a share is overdrawn.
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
	c.budget.draining.Store(true)
	c.drains = append(c.drains, m)
}
