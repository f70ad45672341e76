//go:build unix

package guard

import (
	"os"
	"syscall"
	"time"
)

const (
	// groupSignalWait is how long the guard waits for its own copy of a signal that another process has got.
	groupSignalWait = 250 * time.Millisecond
	// sameSignalWindow is how long after its own copy the guard takes the caller's for the same signal. The caller may
	// get two, because timeout(1) signals first its child and then the group.
	sameSignalWindow = time.Second
)

// relay gets each signal to the command and its children once. A second copy would end the processes that a shell's
// trap has started, and many programs take it as the order to skip their cleanup.
//
// Ctrl-C, a hangup and "kill %1" reach the whole process group, whereas "kill PID" reaches only the caller. The guard
// is in that group, so it tells the two apart by whether it gets the signal itself.
type relay struct {
	command int
	own     <-chan os.Signal
	// gone is closed when the command and its children have ended.
	gone <-chan struct{}
	// last is the latest signal that the command has got, or 0.
	last syscall.Signal
	// groupSignal is the latest signal to the whole group, and groupTime its arrival.
	groupSignal syscall.Signal
	groupTime   time.Time
}

// groupGot passes a signal to the group on to the processes that have left it.
func (r *relay) groupGot(received os.Signal) {
	r.last = received.(syscall.Signal)
	signalOtherGroups(r.command, r.last)
	r.groupSignal = r.last
	r.groupTime = time.Now()
}

func (r *relay) groupHas(sig syscall.Signal) bool {
	return sig == r.groupSignal && time.Since(r.groupTime) < sameSignalWindow
}

// awaitOwn waits briefly for a signal to the group. Most of the time until the deadline stays the command's.
func (r *relay) awaitOwn(deadline time.Duration) {
	select {
	case received := <-r.own:
		r.groupGot(received)
	case <-r.gone:
	case <-time.After(min(groupSignalWait, (deadline-sharedClock())/4)):
	}
}

func (r *relay) obey(o order) {
	if o.Relayed && !r.groupHas(o.Signal) {
		r.awaitOwn(o.Deadline)
	}
	if !r.groupHas(o.Signal) {
		r.last = o.Signal
		signalTree(r.command, o.Signal)
	}
}

// endOrphans asks the children of an interrupted command to end, unless they are doing so. SIGINT and SIGQUIT do not
// count, because a shell's background jobs ignore them.
func (r *relay) endOrphans() {
	if r.last != syscall.SIGTERM && r.last != syscall.SIGHUP {
		signalTree(r.command, syscall.SIGTERM)
	}
}
