package actors

import (
	"slices"
	"sync"
	"time"
)

// Clock is where time comes from. A simulated run passes its own.
type Clock interface {
	// Now is the present time.
	Now() time.Time
	// AfterFunc calls f once when d has passed, on any goroutine but never before AfterFunc has returned and never while
	// it holds a lock of its own. stop reports whether it kept f from running.
	AfterFunc(d time.Duration, f func()) (stop func() bool)
}

// wallClock is the real time.
type wallClock struct{}

func (wallClock) Now() time.Time { return time.Now() }

func (wallClock) AfterFunc(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }

// timer is one armed Self.After or Self.Arm. The mailbox lock guards it.
type timer[M any] struct {
	b      *box[M]
	m      M
	name   string // empty for After
	cancel func() bool
}

// After tells m to the actor itself on the Control lane when d has passed. The message is admitted to a full lane
// too: an actor bounds what it arms itself. It goes through Coalesce. A restart or the end of the actor disarms the
// timer (an Aborter is aborted with ErrStopped). stop disarms it and leaves m to the caller; a message that waits
// already still arrives, so a message that may be outdated carries a generation.
func (s Self[M]) After(d time.Duration, m M) (stop func()) { return s.b.arm(s.generation, "", d, m) }

// Arm is After for a timer with a name, of which the actor has at most one: it replaces a timer of that name that has
// not fired yet, and drops its message. If d is not positive, m is admitted at once.
func (s Self[M]) Arm(name string, d time.Duration, m M) {
	Must(name != "", "a timer of %s lacks its name", s.b.actorName())
	s.Disarm(name)
	s.b.arm(s.generation, name, d, m)
}

// Disarm stops the timer of that name, if there is one. The message of a timer that has fired still arrives.
func (s Self[M]) Disarm(name string) { s.b.disarm(s.generation, name) }

func (b *box[M]) disarm(generation uint32, name string) {
	if t := b.timer(generation, name); t != nil {
		t.disarm()
	}
}

// Armed reports whether a timer of that name has yet to fire.
func (s Self[M]) Armed(name string) bool { return s.b.armed(s.generation, name) }

func (b *box[M]) armed(generation uint32, name string) bool { return b.timer(generation, name) != nil }

func (b *box[M]) timer(generation uint32, name string) *timer[M] {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.extra == nil || b.generation != generation || name == "" {
		return nil
	}
	for _, t := range b.extra.timers {
		if t.name == name {
			return t
		}
	}
	return nil
}

func (b *box[M]) arm(generation uint32, name string, d time.Duration, m M) (stop func()) {
	t := &timer[M]{b: b, m: m, name: name}
	b.mu.Lock()
	if b.generation != generation {
		b.mu.Unlock()
		abort(m, ErrStopped)
		return func() {}
	}
	if name != "" && d <= 0 {
		_ = b.admit(Control, m, sizeOf(&b.policy.traits, m), true)
		b.unlockAndWake()
		return func() {}
	}
	b.more().timers = append(b.more().timers, t)
	t.cancel = b.sys.clock.AfterFunc(d, t.fire)
	b.mu.Unlock()
	return t.disarm
}

// fire runs when the time has come.
func (t *timer[M]) fire() {
	b := t.b
	size := sizeOf(&b.policy.traits, t.m)
	b.mu.Lock()
	if t.unlink() {
		_ = b.admit(Control, t.m, size, true)
	}
	b.unlockAndWake()
}

func (t *timer[M]) disarm() {
	t.b.mu.Lock()
	defer t.b.mu.Unlock()
	if t.unlink() {
		t.cancel()
	}
}

// unlink takes the timer off its actor's list; false if it was not on it any more. The lock is held.
func (t *timer[M]) unlink() bool {
	x := t.b.extra
	i := slices.Index(x.timers, t)
	if i >= 0 {
		x.timers = slices.Delete(x.timers, i, i+1)
	}
	return i >= 0
}

// Every calls tick each time d has passed, until stop. tick must not wait; Ref.Tick is the usual argument. Calls that
// would have been due while the process did not run are left out: Ref.Tick counts what an actor was late for, and
// what the whole process was late for is nobody's business.
//
// The intervals count from the system's start, so the first may be shorter. Timers of one interval then fire together,
// and wake an idle process once.
func (s *System) Every(d time.Duration, tick func()) (stop func()) {
	Must(d > 0, "Every needs a positive interval, got %v", d)
	start := s.base.Add(1) // base is a nanosecond earlier
	e := &every{clock: s.clock, interval: d, tick: tick, due: start.Add(s.clock.Now().Sub(start).Truncate(d))}
	e.mu.Lock()
	e.arm()
	e.mu.Unlock()
	return e.stop
}

// every is one System.Every.
type every struct {
	mu       sync.Mutex
	clock    Clock
	interval time.Duration
	tick     func()
	due      time.Time
	cancel   func() bool
	stopped  bool
}

// arm plans the next call at a multiple of the interval, so that lateness does not add up. The lock is held.
func (e *every) arm() {
	now := e.clock.Now()
	if e.due = e.due.Add(e.interval); e.due.Before(now) {
		e.due = now.Add(e.interval)
	}
	e.cancel = e.clock.AfterFunc(e.due.Sub(now), e.fire)
}

func (e *every) fire() {
	e.mu.Lock()
	if e.stopped {
		e.mu.Unlock()
		return
	}
	e.arm()
	e.mu.Unlock()
	e.tick()
}

func (e *every) stop() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stopped = true
	e.cancel()
}
