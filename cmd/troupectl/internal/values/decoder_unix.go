//go:build unix

package values

import (
	"os/exec"
	"syscall"
)

// killChildrenOnCancel makes a cancellation kill the command's whole process group. Otherwise a decoder that hangs
// would leave a process behind for each value.
func killChildrenOnCancel(process *exec.Cmd) {
	process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	process.Cancel = func() error { return syscall.Kill(-process.Process.Pid, syscall.SIGKILL) }
}
