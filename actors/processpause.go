package actors

import (
	"runtime"
	"slices"
	"sync"
	"time"
)

const (
	// pauseMin is the length from which a pause is reported.
	pauseMin = time.Second
	// pauseProbe is how often the system looks for one. As a multiple of raft's default tick, it wakes no idle process.
	pauseProbe = 200 * time.Millisecond
	// A paused process may use a pauseCPUShare-th of one processor.
	pauseCPUShare = 20
)

// ProcessPause is a time in which the whole process has used almost no CPU, although a timer was due.
type ProcessPause struct {
	Ended time.Time
	// Length is exact to a tenth of a second.
	Length time.Duration
}

// pauses belongs to the system rather than to an actor, because it must not wait in any mailbox.
type pauses struct {
	mu sync.Mutex
	// probed is the system's time of the last probe, and used the process's CPU time then.
	probed int64
	used   time.Duration
	recent []ProcessPause
	// watched means that probes are due.
	watched bool
}

// WatchPauses records pauses until stop is called. cpu returns the CPU time of the process. noted must not wait.
func (s *System) WatchPauses(cpu func() time.Duration, noted func(ProcessPause)) (stop func()) {
	p := &s.pauses
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probed = s.now()
	p.used = cpu()
	p.watched = true
	stopProbes := s.Every(pauseProbe, func() {
		if pause, found := p.probe(s, cpu); found {
			noted(pause)
		}
	})
	return func() {
		stopProbes()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.watched = false
	}
}

// skipPauses moves the start of a running turn on by the pauses since then. Otherwise a turn that a pause has met would
// seem stuck until it ends. An overdue probe counts too, since a request for a page that has waited through the pause
// may be served before it.
func (s *System) skipPauses(since int64) int64 {
	p := &s.pauses
	p.mu.Lock()
	defer p.mu.Unlock()
	now := s.now()
	moved := since
	for _, pause := range p.recent {
		moved += max(min(int64(pause.Length), int64(pause.Ended.Sub(s.base))-since), 0)
	}
	if overdue := now - p.probed - int64(pauseProbe/2); p.watched && overdue >= int64(pauseMin) {
		moved += min(overdue, now-since)
	}
	return min(moved, max(now, since))
}

func (p *pauses) probe(s *System, cpu func() time.Duration) (_ ProcessPause, found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, used := s.now(), cpu()
	length := time.Duration(now-p.probed) - pauseProbe/2 // it began at some time after the last probe
	// Until then, every processor may have been busy.
	allowed := pauseProbe*time.Duration(runtime.GOMAXPROCS(0)) + length/pauseCPUShare
	found = length >= pauseMin && used-p.used <= allowed
	p.probed = now
	p.used = used
	if !found {
		return ProcessPause{}, false
	}
	pause := ProcessPause{Ended: s.base.Add(time.Duration(now)), Length: length}
	p.recent = append(within(p.recent, pause.Ended), pause)
	return pause, true
}

// within drops the pauses that the timeline no longer covers.
func within(all []ProcessPause, now time.Time) []ProcessPause {
	return slices.DeleteFunc(all, func(p ProcessPause) bool { return now.Sub(p.Ended) > periodsKept*PeriodLength })
}

// Pauses returns those of the last ten minutes, the oldest first.
func (s *System) Pauses() []ProcessPause {
	s.pauses.mu.Lock()
	defer s.pauses.mu.Unlock()
	return within(slices.Clone(s.pauses.recent), s.clock.Now())
}

// withoutPauses shortens a wait or a turn that has ended in a period by the pauses that it may contain.
func withoutPauses(delay time.Duration, period time.Time, all []ProcessPause) time.Duration {
	earliest, latest := period.Add(-delay), period.Add(PeriodLength+pauseProbe)
	for _, p := range all {
		if delay >= p.Length-pauseProbe && p.Ended.After(earliest) && p.Ended.Before(latest) {
			delay = max(delay-p.Length, 0)
		}
	}
	return delay
}
