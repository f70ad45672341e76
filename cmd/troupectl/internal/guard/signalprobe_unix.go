//go:build unix

package guard

import (
	"fmt"
	"io"
	"os/exec"
	"syscall"
	"time"
)

// signalProbeScript prints 0 when it is ready, and then the number of each signal that Notify catches. It ends with its
// input. A signal also makes read fail, which "again" tells from that end. It ignores all other signals, such as the
// SIGUSR1 by which a group is told to reopen its logs. It gives their numbers, because shells differ in the names.
// SIGCHLD keeps its default, because dash's read fails on an ignored one.
const signalProbeScript = `n=4; while [ $n -le 64 ]; do trap '' $n; n=$((n + 1)); done
trap - CHLD
for n in 1 2 3 15; do trap "echo $n; again=1" $n; done
echo 0
while again=; read line || [ "$again" ]; do :; done`

// sightingsMax bounds the reports that nobody has asked for.
const sightingsMax = 64

// signalProbe tells whether a signal that the guard has got went to its whole process group.
//
// An init script finds a service by its program file, as start-stop-daemon --exec and pidof do. So it signals the
// caller and the guard, but not the command. The witness is an idle shell in the same group: it has another program
// file, and gets only the group's signals.
//
// "pkill -f job.sh" reaches the caller, the guard and the command, which must not get the signal again. So the witness
// has the command's words as unused arguments, and is found with them.
type signalProbe struct {
	// shell and input are nil, and pid is 0, if no shell was started.
	shell *exec.Cmd
	input io.Closer
	pid   int
	// sightings is closed when no shell runs.
	sightings chan sighting
	// latest keeps what was read from sightings. Signals in quick succession can merge, or change their order.
	latest map[syscall.Signal]time.Time
}

type sighting struct {
	signal syscall.Signal
	time   time.Time
}

// startSignalProbe does not fail, because a command must also run in an image that has no shell.
func startSignalProbe(shell string, command ...string) *signalProbe {
	w := &signalProbe{sightings: make(chan sighting, sightingsMax), latest: map[syscall.Signal]time.Time{}}
	if !commandSharesGroup || w.start(shell, command) != nil {
		close(w.sightings)
	}
	<-w.sightings // it is ready, or absent
	return w
}

func (w *signalProbe) start(shell string, command []string) error {
	cmd := exec.Command(shell, append([]string{"-c", signalProbeScript, "lock-witness"}, command...)...)
	cmd.Env = []string{} // TMOUT or SHELLOPTS would change the script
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

// saw reports whether the witness has just got sig, or gets it within wait. Without a witness, SIGTERM is taken to
// come from an init script, and any other signal from a terminal.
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

// dismiss lets the shell exit once it has reported all that it has got.
func (w *signalProbe) dismiss() {
	if w.shell != nil {
		w.input.Close()
	}
}

// collect ends a witness whose command has not started. Otherwise reap collects it.
func (w *signalProbe) collect() {
	if w.shell != nil {
		w.dismiss()
		_ = w.shell.Wait() // its status says nothing
	}
}
