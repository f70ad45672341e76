package fair

import (
	"sync"
	"time"
)

// applyBacklog is the target amount of work, measured as processing time, for the writes that are committed but still
// await their response. It is also the smallest size of the window, which limits the work of all writes in flight.
const applyBacklog = 2 * time.Millisecond

// window computes how much write work the gate for writes lets into raft at a time.
//
// A write passes two stages. First it waits for its commit, which depends on disks and the network. Then it is applied
// and gets its response, which uses this member's CPUs. Writes wait for their commits in parallel, but in the second
// stage each write delays all writes behind it. A fixed limit would therefore be too small for a slow network, or too
// large for expensive transactions.
//
// The window aims to keep applyBacklog of work in the second stage. If that stage takes a tenth of each write's time,
// it holds a tenth of the writes in flight. So the size of the window is
//
// applyBacklog * (total latency of a write) / (latency after the commit)
//
// For example, if writes take 50 ms, of which 5 ms follow the commit, the window is 20 ms of work. If all 50 ms follow
// the commit, the window is 2 ms.
//
// The total latency is estimated as twice the mean age of the writes in flight, because on average they are half done.
// This estimate needs no completed write. So the window also grows when a disk suddenly slows down, or when a failed
// leader has lost the writes in flight.
type window struct {
	// applyDelay is the recent time from commit to response.
	applyDelay estimate

	mu sync.Mutex
	// writes is the number of writes in flight, and entered is the sum of the times at which they entered the gate. The
	// sum may overflow, because the overflow cancels out in the subtraction in size.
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

// size returns the total weight of the writes that may be in flight at the given time. The latency after the commit
// counts as at least applyBacklog. Otherwise an idle store, whose latency is near zero, would let in a burst of any
// size.
func (w *window) size(at time.Duration) int64 {
	w.mu.Lock()
	delay := 2 * (w.writes*at - w.entered) / max(w.writes, 1)
	w.mu.Unlock()
	ratio := float64(delay) / float64(max(w.applyDelay.get(), int64(applyBacklog)))
	return int64(float64(applyBacklog) * max(ratio, 1))
}
