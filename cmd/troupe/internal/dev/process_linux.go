package dev

import "syscall"

// memberAttributes gives a member its own process group, so that Ctrl-C reaches only the supervisor. SIGCONT wakes a
// paused member when the supervisor dies, so that ExitWithSupervisor can run.
func memberAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGCONT}
}
