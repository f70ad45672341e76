package guard

import (
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestSignalProbe_ReportsASignalThatCameBeforeItsDismissal(t *testing.T) {
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Skip(err)
	}
	w := startSignalProbe(shell)
	defer w.collect()
	if w.pid == 0 || w.saw(syscall.SIGINT, time.Millisecond) {
		t.Fatalf("the witness %d does not run, or invents a signal", w.pid)
	}
	if err := syscall.Kill(w.pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	w.dismiss()
	if !w.saw(syscall.SIGTERM, time.Minute) {
		t.Error("it has missed the signal")
	}
}

func TestSignalProbe_SurvivesSignalsThatAreForTheCommand(t *testing.T) {
	const realTime = syscall.Signal(40)
	w := startSignalProbe("/bin/sh")
	defer w.collect()
	if w.pid == 0 {
		t.Fatal("the witness does not run")
	}
	for _, sig := range []syscall.Signal{
		syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGPIPE, syscall.SIGPWR, syscall.SIGTSTP, realTime,
		syscall.SIGCHLD, syscall.SIGWINCH, syscall.SIGCONT, syscall.SIGURG, syscall.SIGTERM,
	} {
		time.Sleep(20 * time.Millisecond) // so that each signal interrupts a read by itself
		if err := syscall.Kill(w.pid, sig); err != nil {
			t.Fatal(err)
		}
	}
	if !w.saw(syscall.SIGTERM, time.Minute) {
		t.Error("it has missed SIGTERM")
	}
}

func TestSignalProbe_WithoutAShellOnlySIGTERMIsForwarded(t *testing.T) {
	w := startSignalProbe(filepath.Join(t.TempDir(), "missing"))
	defer w.collect()
	if w.saw(syscall.SIGTERM, time.Minute) || !w.saw(syscall.SIGINT, time.Minute) {
		t.Error("SIGTERM must count as sent to the guard, and SIGINT as sent to the group")
	}
}
