//go:build unix

package guard

import (
	"os"
	"syscall"
	"time"
)

const (
	// groupSignalWait is how long the guard, the process that supervises the command, waits to receive a signal itself. It
	// waits when the calling troupectl or the command may have received a signal. A signal to the whole process group does
	// not reach all processes at the same time.
	groupSignalWait = 250 * time.Millisecond
	// signalProbeWait is how long the guard, after receiving a signal, waits for the signalProbe to report the same
	// signal.
	signalProbeWait = 500 * time.Millisecond
	// sameSignalWindow is used to recognize duplicates of a signal. The calling troupectl relays its signals to the guard,
	// the process that supervises the command. If a relayed signal arrives within this time after the guard has itself
	// received the same signal, the guard treats both as one. The caller may even receive a signal twice, because
	// timeout(1) signals first its child and then the whole group.
	sameSignalWindow = time.Second
)

// relay passes signals on, and tries to have each reach the command and its children exactly once. A second delivery
// would end the processes that a shell's trap has started, and many programs take it as the order to skip their
// cleanup.
//
// Ctrl-C, a hangup and "kill %1" reach the whole process group, whereas "kill PID" reaches only the calling troupectl.
// The guard, which is the process that supervises the command, is in the caller's process group. So is its signalProbe,
// an idle shell. The guard assumes that a signal went to the whole group if both have received the signal.
type relay struct {
	command     int
	signalProbe *signalProbe
	own         <-chan os.Signal
	// gone is closed when the command and its children have ended.
	gone <-chan struct{}
	// last is the latest signal that the command has received, or 0.
	last syscall.Signal
	// ownSignal is the latest signal that the guard itself has received. ownTime is when the guard finished passing that
	// signal on.
	ownSignal syscall.Signal
	ownTime   time.Time
}

// guardGot handles a signal that the guard itself has received. It passes the signal on to the command and those of its
// children that have not received it too.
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

// shortened limits wait to a quarter of the time until deadline, so that the command keeps most of that time.
func shortened(wait, deadline time.Duration) time.Duration {
	return min(wait, (deadline-sharedClock())/4)
}

// awaitOwn waits briefly for a signal to the guard itself, and passes the signal on if one arrives.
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

// endOrphans sends SIGTERM to the children of an interrupted command, unless the last signal was SIGTERM or SIGHUP and
// so is already ending them. An earlier SIGINT or SIGQUIT is not enough, because a shell's background jobs ignore those
// signals.
func (r *relay) endOrphans() {
	if r.last != syscall.SIGTERM && r.last != syscall.SIGHUP {
		signalTree(r.command, r.signalProbe.pid, syscall.SIGTERM)
	}
}
