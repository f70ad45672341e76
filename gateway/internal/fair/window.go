package fair

import (
	"sync"
	"time"
)

// applyBacklog is how much work should lie between commit and response. It is also the smallest window.
const applyBacklog = 2 * time.Millisecond

// window sizes the gate for writes.
//
// A write first waits for its commit, which takes disks and links, and then to be applied and answered, which takes
// this member's processors. Writes share the first wait, but in the second each delays all behind it. A fixed capacity
// is therefore too small for a slow link, or too large for costly transactions.
//
// The aim is to keep applyBacklog of work in the second stage. A stage that takes a tenth of each write's time holds a
// tenth of the writes in flight. So the window is applyBacklog times a write's whole delay, divided by its delay after
// the commit. If writes take 50 ms and 5 of them follow the commit, the window is 20 ms of work. If all 50 follow the
// commit, it is 2 ms.
//
// The whole delay is twice the mean age of the writes in flight, which are half done on average. That needs no
// response, so the window also opens when a disk suddenly slows down, or a failed leader has lost the writes in it.
type window struct {
	// applyDelay is the recent time from commit to response.
	applyDelay estimate

	mu sync.Mutex
	// entered is the sum of the times at which the writes in flight have entered. An overflow cancels out in size.
	writes, entered time.Duration
}

var clockStart = time.Now()

func now() time.Duration { return time.Since(clockStart) }

func (w *window) enter(at time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes, w.entered = w.writes+1, w.entered+at
}

func (w *window) leave(entered time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes, w.entered = w.writes-1, w.entered-entered
}

// size returns the weight that may be in flight. The delay after the commit counts as at least applyBacklog, or an idle
// store would let in a burst of any size.
func (w *window) size(at time.Duration) int64 {
	w.mu.Lock()
	delay := 2 * (w.writes*at - w.entered) / max(w.writes, 1)
	w.mu.Unlock()
	ratio := float64(delay) / float64(max(w.applyDelay.get(), int64(applyBacklog)))
	return int64(float64(applyBacklog) * max(ratio, 1))
}
