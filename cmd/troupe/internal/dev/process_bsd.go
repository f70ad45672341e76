//go:build unix && !linux

package dev

import "syscall"

// memberAttributes gives a member its own process group, so that Ctrl-C reaches only the supervisor. If the supervisor
// dies while the member is paused, the member's group is orphaned, and the kernel sends it SIGHUP and SIGCONT.
func memberAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
