package watchactor

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// sendLoop is how long the reader of a stream takes to send a frame. The names, types and buckets are etcd's,
// and dashboards read them. What it measures there is measured here: from the return of Next until its next call.
type sendLoop struct{ stream, perEvent, control, progress prometheus.Histogram }

func newSendLoop() sendLoop {
	named := func(name, help string) prometheus.Histogram {
		name = "etcd_debugging_server_watch_send_loop_" + name + "_seconds"
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help,
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 14)})
	}
	return sendLoop{
		stream: named("watch_stream_duration", "How long sending a watch response with events took."),
		perEvent: named("watch_stream_duration_per_event",
			"How long sending a watch response with events took, divided by the events."),
		control:  named("control_stream_duration", "How long sending the answer to a watch request took."),
		progress: named("progress_duration", "How long sending a progress notification took."),
	}
}

// sending is the frame that a stream's reader has in hand. It belongs to the reader.
type sending struct {
	since   time.Time // zero: none
	events  int
	control bool
	// began is since as the time after clockBase, or 0. Inspect reads it too.
	began atomic.Int64
}

// clockBase lets a number hold a time of the monotonic clock.
var clockBase = time.Now()

// stalled returns for how long the frame has been in hand, or 0 if that is less than stallShownMin.
func (s *sending) stalled() time.Duration {
	began := time.Duration(s.began.Load())
	if held := time.Since(clockBase) - began; began != 0 && held >= stallShownMin {
		return held
	}
	return 0
}

// begin measures from now on, which is the time now unless that is zero.
func (s *sending) begin(f *Frame, now time.Time) {
	if now.IsZero() {
		now = time.Now()
	}
	s.began.Store(int64(now.Sub(clockBase)))
	switch { // as with etcd
	case f.Canceled && f.CompactRevision != 0: // the end of a watch whose history is gone counts like an event
		s.since, s.events, s.control = now, 1, false
	case f.Canceled && !f.Created: // the confirmation that a watch was cancelled counts as nothing
	default:
		s.since, s.events, s.control = now, f.events, f.control
	}
}

// done measures the frame that is in hand no longer, and gives the time; zero if there was none.
func (s *sending) done(m *metrics) time.Time {
	s.began.Store(0)
	if s.since.IsZero() {
		return time.Time{}
	}
	now := time.Now()
	took := now.Sub(s.since).Seconds()
	s.since = time.Time{}
	switch {
	case s.events > 0:
		m.sendLoop.stream.Observe(took)
		m.sendLoop.perEvent.Observe(took / float64(s.events))
	case s.control:
		m.sendLoop.control.Observe(took)
	default:
		m.sendLoop.progress.Observe(took)
	}
	return now
}
