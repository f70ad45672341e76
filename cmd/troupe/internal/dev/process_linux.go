package dev

import "syscall"

// memberAttributes gives a member its own process group, so that Ctrl-C reaches only the supervisor. It also has the
// kernel send SIGCONT when the supervisor dies. That wakes a paused member, so that ExitWithSupervisor can run.
func memberAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGCONT}
}
