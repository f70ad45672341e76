//go:build unix

package values

import (
	"os/exec"
	"syscall"
)

// killChildrenOnCancel keeps a decoder that hangs from leaving a process behind for each value.
func killChildrenOnCancel(process *exec.Cmd) {
	process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	process.Cancel = func() error { return syscall.Kill(-process.Process.Pid, syscall.SIGKILL) }
}
