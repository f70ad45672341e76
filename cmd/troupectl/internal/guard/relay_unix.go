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
	// signalProbeWait is how long the guard waits for the witness to report a signal that the guard has got.
	signalProbeWait = 500 * time.Millisecond
	// sameSignalWindow is how long after its own copy the guard takes the caller's for the same signal. The caller may
	// get two, because timeout(1) signals first its child and then the group.
	sameSignalWindow = time.Second
)

// relay gets each signal to the command and its children once. A second copy would end the processes that a shell's
// trap has started, and many programs take it as the order to skip their cleanup.
//
// Ctrl-C, a hangup and "kill %1" reach the whole process group, whereas "kill PID" reaches only the caller. The guard
// is in that group, and takes a signal for the whole group's if both it and its witness get it.
type relay struct {
	command     int
	signalProbe *signalProbe
	own         <-chan os.Signal
	// gone is closed when the command and its children have ended.
	gone <-chan struct{}
	// last is the latest signal that the command has got, or 0.
	last syscall.Signal
	// ownSignal is the latest signal that the guard has got, and ownTime is when it had passed that on.
	ownSignal syscall.Signal
	ownTime   time.Time
}

// guardGot passes the guard's own signal on to the processes that it has missed.
func (r *relay) guardGot(received os.Signal, deadline time.Duration) {
	r.last = received.(syscall.Signal)
	if r.signalProbe.saw(r.last, shortened(signalProbeWait, deadline)) {
		signalOtherGroups(r.command, r.last)
	} else {
		signalTree(r.command, r.signalProbe.pid, r.last)
	}
	r.ownSignal = r.last
	r.ownTime = time.Now()
}

func (r *relay) passedOn(sig syscall.Signal) bool {
	return sig == r.ownSignal && time.Since(r.ownTime) < sameSignalWindow
}

// shortened limits a wait, so that most of the time until the deadline stays the command's.
func shortened(wait, deadline time.Duration) time.Duration {
	return min(wait, (deadline-sharedClock())/4)
}

// awaitOwn waits briefly for the guard's own copy of a signal.
func (r *relay) awaitOwn(deadline time.Duration) {
	select {
	case received := <-r.own:
		r.guardGot(received, deadline)
	case <-r.gone:
	case <-time.After(shortened(groupSignalWait, deadline)):
	}
}

func (r *relay) obey(o order) {
	if o.Relayed && !r.passedOn(o.Signal) {
		r.awaitOwn(o.Deadline)
	}
	if !r.passedOn(o.Signal) {
		r.last = o.Signal
		signalTree(r.command, r.signalProbe.pid, o.Signal)
	}
}

// endOrphans asks the children of an interrupted command to end, unless they are doing so. SIGINT and SIGQUIT do not
// count, because a shell's background jobs ignore them.
func (r *relay) endOrphans() {
	if r.last != syscall.SIGTERM && r.last != syscall.SIGHUP {
		signalTree(r.command, r.signalProbe.pid, syscall.SIGTERM)
	}
}
