//go:build unix && !linux

package guard

import (
	"os/exec"
	"syscall"
	"time"
)

const commandSharesGroup = false

// startTree gives the command a process group. A child that leaves it is out of reach.
func startTree(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd.Start()
}

// awaitUnadopted waits for the command's orphans, which belong to init.
func awaitUnadopted(command int) {
	for syscall.Kill(-command, 0) == nil {
		time.Sleep(pollInterval)
	}
}

func signalTree(command, _ int, sig syscall.Signal) {
	_ = syscall.Kill(-command, sig) // all may have ended
}

// signalOtherGroups leaves nobody out, because the command has a group of its own.
func signalOtherGroups(command int, sig syscall.Signal) { signalTree(command, 0, sig) }
