package clustersim

import (
	"errors"
	"iter"
	"math/rand/v2"
	"runtime/debug"
	"time"

	"troupe/actors/actorstest"
)

// stepsMax ends a run whose tasks keep each other busy for ever.
const stepsMax = 3_000_000

// errRunEnded unwinds the tasks that are still suspended when a run ends.
var errRunEnded = errors.New("the run has ended")

// scheduler runs tasks one at a time, in an order chosen by the seed. Time advances only when no task is runnable.
type scheduler struct {
	random   *rand.Rand
	clock    *actorstest.ManualClock
	began    time.Time
	runnable []*task
	current  *task
	// Coroutines are reused, because every turn of every actor is a task.
	all, idle []*task
	steps     int
	ended     bool
	panicked  func(reason any, stack []byte)
}

// task is a coroutine. It can block in virtual time, in the middle of an fsync for instance, while others run.
type task struct {
	process *process // nil for clients and the fault injector
	body    func()
	resume  func() (struct{}, bool)
	yield   func(struct{}) bool
	stop    func()
}

func (s *scheduler) now() time.Duration { return s.clock.Now().Sub(s.began) }

func (s *scheduler) oneIn(n int) bool { return s.random.IntN(n) == 0 }

func (s *scheduler) upTo(d time.Duration) time.Duration {
	return time.Duration(1 + s.random.Int64N(int64(d)))
}

// spawn starts a task, which pauses and dies with p.
func (s *scheduler) spawn(p *process, body func()) {
	if s.ended {
		return
	}
	if len(s.idle) == 0 {
		s.addCoroutine()
	}
	t := s.idle[len(s.idle)-1]
	s.idle = s.idle[:len(s.idle)-1]
	t.process, t.body = p, body
	s.wake(t)
}

func (s *scheduler) addCoroutine() {
	t := &task{}
	t.resume, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if reason := recover(); reason != nil && !s.ended {
				s.panicked(reason, debug.Stack())
			}
		}()
		t.yield = yield
		for more := true; more; more = yield(struct{}{}) {
			t.body()
			s.idle = append(s.idle, t)
		}
	})
	s.all, s.idle = append(s.all, t), append(s.idle, t)
}

func (s *scheduler) wake(t *task) { s.runnable = append(s.runnable, t) }

// suspend blocks the current task until it is woken.
func (s *scheduler) suspend() {
	if s.ended || !s.current.yield(struct{}{}) {
		panic(errRunEnded)
	}
}

func (s *scheduler) sleep(d time.Duration) {
	t := s.current
	s.clock.AfterFunc(d, func() { s.wake(t) })
	s.suspend()
}

// eventually polls a condition and reports whether it came true in time.
func (s *scheduler) eventually(limit time.Duration, condition func() bool) bool {
	for end := s.now() + limit; !condition(); s.sleep(20 * time.Millisecond) {
		if s.now() > end {
			return false
		}
	}
	return true
}

// step runs one task until it blocks, or advances to the next timer.
func (s *scheduler) step() {
	s.steps++
	n := len(s.runnable)
	if n == 0 {
		if at, armed := s.clock.Next(); armed {
			s.clock.Advance(at.Sub(s.clock.Now()))
		}
		return
	}
	i := s.random.IntN(n)
	t := s.runnable[i]
	s.runnable[i], s.runnable = s.runnable[n-1], s.runnable[:n-1]
	switch p := t.process; {
	case p != nil && p.dead:
	case p != nil && p.paused:
		p.deferred = append(p.deferred, func() { s.wake(t) })
	default:
		s.current = t
		t.resume()
	}
}

// close ends all coroutines.
func (s *scheduler) close() {
	s.ended = true
	for _, t := range s.all {
		t.stop()
	}
}
