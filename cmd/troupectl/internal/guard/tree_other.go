//go:build unix && !linux

package guard

import (
	"os/exec"
	"syscall"
	"time"
)

const commandSharesGroup = false

// startTree starts the command in a new process group. The guard cannot signal a child that leaves that group.
func startTree(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd.Start()
}

// awaitUnadopted waits until the command's process group is empty. The guard cannot reap the command's orphans on this
// platform, because init adopts them.
func awaitUnadopted(command int) {
	for syscall.Kill(-command, 0) == nil {
		time.Sleep(pollInterval)
	}
}

func signalTree(command, _ int, sig syscall.Signal) {
	_ = syscall.Kill(-command, sig) // all processes in the group may have exited
}

// signalOtherGroups signals the command and all its children, because on this platform none of them is in the guard's
// process group.
func signalOtherGroups(command int, sig syscall.Signal) { signalTree(command, 0, sig) }
