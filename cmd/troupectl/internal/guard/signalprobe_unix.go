//go:build unix

package guard

import (
	"fmt"
	"io"
	"os/exec"
	"syscall"
	"time"
)

// signalProbeScript is the script of an idle shell that reports the signals to its process group. It prints 0 when it
// is ready. After that it prints the number of each SIGHUP, SIGINT, SIGQUIT and SIGTERM that it receives.
//
// The script exits at the end of its input. A signal also makes read fail, so the traps set the variable "again" to
// tell a signal from the end of the input.
//
// The script ignores all other signals, such as a SIGUSR1 that tells a process group to reopen its logs. It refers to
// them by number, because shells differ in the names. SIGCHLD keeps its default action, because dash's read fails on an
// ignored SIGCHLD.
const signalProbeScript = `n=4; while [ $n -le 64 ]; do trap '' $n; n=$((n + 1)); done
trap - CHLD
for n in 1 2 3 15; do trap "echo $n; again=1" $n; done
echo 0
while again=; read line || [ "$again" ]; do :; done`

// sightingsMax is how many unread reports of the signalProbe are buffered.
const sightingsMax = 64

// signalProbe finds out whether a signal that the guard has received went to the whole process group, and so has also
// reached the command. The guard is the process that supervises the command, and the caller is the troupectl that has
// started the guard.
//
// The guard cannot conclude that from its own signal. An init script finds a service by its executable, as
// start-stop-daemon --exec and pidof do. It therefore signals the caller and the guard, which both run troupectl, but
// not the command. The probe is an idle shell in the same process group. It has a different executable, so it does not
// receive such a signal, but does receive the signals to the group.
//
// "pkill -f job.sh" reaches the caller, the guard and the command, and the command must not get the signal a second
// time. So the probe has the command's words as unused arguments, which makes pkill signal the probe too.
type signalProbe struct {
	// shell and input are nil, and pid is 0, if no shell was started.
	shell *exec.Cmd
	input io.Closer
	pid   int
	// sightings receives each signal that the shell reports. It is closed when no shell runs.
	sightings chan sighting
	// latest has the time at which each signal was last reported through sightings. The reports are kept, because signals
	// in quick succession can merge or change their order.
	latest map[syscall.Signal]time.Time
}

type sighting struct {
	signal syscall.Signal
	time   time.Time
}

// startSignalProbe starts a signalProbe, an idle shell that reports the signals to this process group, and waits until
// it is ready. If the shell cannot be started, the result is a probe without a shell. That is not an error, because a
// command must also run in a container image that has no shell.
func startSignalProbe(shell string, command ...string) *signalProbe {
	w := &signalProbe{sightings: make(chan sighting, sightingsMax), latest: map[syscall.Signal]time.Time{}}
	if !commandSharesGroup || w.start(shell, command) != nil {
		close(w.sightings)
	}
	<-w.sightings // wait for the script's "0", or for the channel to be closed
	return w
}

func (w *signalProbe) start(shell string, command []string) error {
	cmd := exec.Command(shell, append([]string{"-c", signalProbeScript, "lock-witness"}, command...)...)
	cmd.Env = []string{} // TMOUT or SHELLOPTS would change how the script behaves
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	w.shell = cmd
	w.input = input
	w.pid = cmd.Process.Pid
	go w.listen(output)
	return nil
}

func (w *signalProbe) listen(output io.Reader) {
	defer close(w.sightings)
	for {
		var number int
		if _, err := fmt.Fscanln(output, &number); err != nil {
			return
		}
		w.sightings <- sighting{syscall.Signal(number), time.Now()}
	}
}

// saw reports whether the probe's shell has just received sig, or receives it within wait, which means that sig went to
// the whole process group. If the probe has no running shell, saw guesses. It assumes that SIGTERM comes from an init
// script and returns false, and that any other signal comes from a terminal and returns true.
func (w *signalProbe) saw(sig syscall.Signal, wait time.Duration) bool {
	late := time.After(wait)
	for time.Since(w.latest[sig]) >= sameSignalWindow {
		select {
		case s, running := <-w.sightings:
			if !running {
				return sig != syscall.SIGTERM
			}
			w.latest[s.signal] = s.time
		case <-late:
			return false
		}
	}
	return true
}

// dismiss closes the shell's input, so that the shell exits once it has reported all signals that it has received.
func (w *signalProbe) dismiss() {
	if w.shell != nil {
		w.input.Close()
	}
}

// collect ends the probe's shell and waits for it. It is used only if the command has not started. Otherwise reap waits
// for the shell.
func (w *signalProbe) collect() {
	if w.shell != nil {
		w.dismiss()
		_ = w.shell.Wait() // the shell's exit status does not matter
	}
}
