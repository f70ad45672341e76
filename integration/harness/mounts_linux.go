package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
)

// outerMounts is the variable that names the mount namespace in which the tests were started.
const outerMounts = "TROUPE_TEST_OUTER_MOUNTS"

// IsolateMounts comes first in the TestMain of a package that mounts file systems. It runs the test program again in a
// mount namespace of its own, whose mounts go away with its last process, also after a kill. It returns in that second
// process, or in the first if that may not make a namespace.
func IsolateMounts() {
	if os.Getenv(outerMounts) != "" {
		return
	}
	runtime.LockOSThread() // Pdeathsig follows the thread
	defer runtime.UnlockOSThread()
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), outerMounts+"="+mountNamespace())
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// With Unshareflags, Go also makes all mounts private.
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	switch err := cmd.Run(); {
	case err == nil:
		os.Exit(0)
	case !errors.Is(err, syscall.EPERM):
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// RequireIsolatedMounts skips the test unless IsolateMounts has given it a namespace. A test calls it before it mounts.
func RequireIsolatedMounts(t testing.TB) {
	t.Helper()
	if outer := os.Getenv(outerMounts); outer == "" || outer == mountNamespace() {
		t.Skip("needs the right to make a mount namespace")
	}
}

// mountNamespace names this process's mount namespace.
func mountNamespace() string {
	name, err := os.Readlink("/proc/self/ns/mnt")
	if err != nil {
		return "unknown" // in both processes, so the tests skip
	}
	return name
}
