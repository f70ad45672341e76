package actors

import (
	"runtime"
	"slices"
	"sync"
	"time"
)

const (
	// pauseMin is the length of the shortest pause that is reported.
	pauseMin = time.Second
	// pauseProbe is the interval of the timer that detects pauses. It is a multiple of raft's default tick interval, so
	// it causes no extra wake-ups in an idle process.
	pauseProbe = 200 * time.Millisecond
	// A process counts as paused only if it uses at most 1/pauseCPUShare of one processor.
	pauseCPUShare = 20
)

// ProcessPause is an interval in which the whole process was not running: a timer was overdue, and yet the process used
// almost no CPU.
type ProcessPause struct {
	Ended time.Time
	// Length is exact to a tenth of a second.
	Length time.Duration
}

// pauses detects and records pauses of the process. It is part of the System and not an actor, because its probes must
// not wait in a mailbox.
type pauses struct {
	mu sync.Mutex
	// probed is the time of the last probe, from System.now. used is the process's CPU time at that probe.
	probed int64
	used   time.Duration
	recent []ProcessPause
	// watched is set while WatchPauses is active, so that a probe is expected every pauseProbe.
	watched bool
}

// WatchPauses records pauses of the process until stop is called. cpu returns the CPU time of the process. noted is
// called for each pause, and must not block.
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

// skipPauses takes the start time of an actor's running turn (one call of Handle), and returns it moved later by the
// time for which the whole process has been paused since. Otherwise a turn that a pause has interrupted would be shown
// as stuck until it ends.
//
// Pauses are detected by a periodic timer, the probe, and a probe that is overdue by pauseMin counts as a pause too.
// When the process resumes, a waiting request for a debug page may be served before the probe has recorded the pause.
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
	// The pause began at an unknown time within one interval after the last probe, so assume the middle.
	length := time.Duration(now-p.probed) - pauseProbe/2
	// Between the last probe and the start of the pause, every processor may have been busy.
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

// within removes the pauses that ended more than ten minutes before now, which is as far back as the statistics go.
func within(all []ProcessPause, now time.Time) []ProcessPause {
	return slices.DeleteFunc(all, func(p ProcessPause) bool { return now.Sub(p.Ended) > periodsKept*PeriodLength })
}

// Pauses returns the process's pauses of the last ten minutes, the oldest first.
func (s *System) Pauses() []ProcessPause {
	s.pauses.mu.Lock()
	defer s.pauses.mu.Unlock()
	return within(slices.Clone(s.pauses.recent), s.clock.Now())
}

// withoutPauses returns delay minus the pauses of the process that it may include. delay is how long a message waited
// in a mailbox, or how long one call of an actor's Handle took. The delay ended in the Period, an interval of the
// statistics, that starts at period.
func withoutPauses(delay time.Duration, period time.Time, all []ProcessPause) time.Duration {
	earliest, latest := period.Add(-delay), period.Add(PeriodLength+pauseProbe)
	for _, p := range all {
		if delay >= p.Length-pauseProbe && p.Ended.After(earliest) && p.Ended.Before(latest) {
			delay = max(delay-p.Length, 0)
		}
	}
	return delay
}
