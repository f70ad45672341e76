package recoverycmd

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// endingSignals are the signals that can be caught, and that end a Go program which does not catch them. They are
// listed by name because no operating system has all of them.
var endingSignals = []string{
	"SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGABRT", "SIGILL", "SIGTRAP", "SIGBUS", "SIGFPE", "SIGSEGV", "SIGSYS",
	"SIGSTKFLT", "SIGEMT",
}

// removeOnSignal makes sure that a catchable signal does not leave a decrypted database behind in dir: the process
// removes dir before it exits. Call stop once dir has been removed, or has become the command's result.
//
// Some signals do not end the process here:
//   - The first SIGINT or SIGTERM only cancels the command, which then cleans up by itself.
//   - SIGPIPE only makes the write to the closed pipe fail.
//   - A signal that is already ignored, as under nohup, stays ignored.
func removeOnSignal(dir string) (stop func()) {
	signals := make(chan os.Signal, len(endingSignals))
	for _, name := range endingSignals {
		if sig := unix.SignalNum(name); sig != 0 && !signal.Ignored(sig) {
			signal.Notify(signals, sig)
		}
	}
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	done := make(chan struct{})
	go func() {
		defer close(done)
		canceled := false
		for sig := range signals {
			if canceled || sig != syscall.SIGINT && sig != syscall.SIGTERM {
				removeAndDie(dir, sig.(syscall.Signal))
			}
			canceled = true
		}
	}()
	return func() {
		signal.Stop(pipe)
		signal.Stop(signals)
		close(signals)
		<-done
	}
}

// removeAndDie removes dir, and ends the process with sig. The command is still running at that time, so removeAndDie
// renames dir first. The command can then neither add a file to dir, nor move a half-deleted dir into place as its
// result.
func removeAndDie(dir string, sig syscall.Signal) {
	if aside := dir + ".removed"; os.Rename(dir, aside) == nil {
		dir = aside
	}
	_ = os.RemoveAll(dir)
	signal.Reset(sig)
	_ = syscall.Kill(os.Getpid(), sig)
	time.Sleep(time.Second) // the signal does not kill PID 1 of a container, so fall back to os.Exit
	os.Exit(128 + int(sig))
}
