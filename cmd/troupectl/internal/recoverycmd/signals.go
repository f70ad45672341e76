package recoverycmd

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// endingSignals can be caught, and end a Go program that does not. No system has all of them.
var endingSignals = []string{
	"SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGABRT", "SIGILL", "SIGTRAP", "SIGBUS", "SIGFPE", "SIGSEGV", "SIGSYS",
	"SIGSTKFLT", "SIGEMT",
}

// removeOnSignal keeps a signal from ending the process while dir holds a decrypted database: it removes dir first.
// Call stop once dir is gone, or has become the result.
//
// The first SIGINT or SIGTERM only cancels the command, which then cleans up by itself. A closed pipe makes the write
// fail. A signal that is ignored, as under nohup, stays so.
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

// removeAndDie runs beside the command. It renames dir first, so that the command can neither add a file to it nor move
// half of it into place.
func removeAndDie(dir string, sig syscall.Signal) {
	if aside := dir + ".removed"; os.Rename(dir, aside) == nil {
		dir = aside
	}
	_ = os.RemoveAll(dir)
	signal.Reset(sig)
	_ = syscall.Kill(os.Getpid(), sig)
	time.Sleep(time.Second) // the first process of a container survives that
	os.Exit(128 + int(sig))
}
