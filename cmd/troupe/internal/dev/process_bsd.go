//go:build unix && !linux

package dev

import "syscall"

// memberAttributes gives a member its own process group, so that Ctrl-C reaches only the supervisor. If the supervisor
// dies, the kernel sends SIGHUP and SIGCONT to a paused member, as its group is then orphaned.
func memberAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
