package guard

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// commandSharesGroup is true if a signal to the guard's process group also reaches the command.
const commandSharesGroup = true

// startTree starts the command. It first makes this process, the guard, a subreaper that adopts the command's orphans.
// All processes that the command starts then stay descendants of the guard, even after setsid. If the guard cannot
// become a subreaper, startTree only prints a warning. The command remains in the caller's process group, and so can
// use the terminal.
func startTree(cmd *exec.Cmd) error {
	_ = os.WriteFile("/proc/self/comm", []byte(processName), 0) // the guard works under any name

	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil { // fails under qemu-user, for example
		fmt.Fprintf(os.Stderr, "Warning: cannot adopt the command's orphans (%v), so they may outlive the lock\n", err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd.Start()
}

// awaitUnadopted does nothing on Linux, because the guard has either adopted an orphan or cannot find it.
func awaitUnadopted(int) {}

// signalTree sends sig to all descendants of this process, except the process with the ID spared, which may be 0.
func signalTree(_, spared int, sig syscall.Signal) {
	for _, pid := range descendants() {
		if pid != spared {
			_ = syscall.Kill(pid, sig) // the process may have exited
		}
	}
}

// signalOtherGroups signals the descendants that have left this process's group.
func signalOtherGroups(_ int, sig syscall.Signal) {
	for _, pid := range descendants() {
		if group, err := syscall.Getpgid(pid); err == nil && group != syscall.Getpgrp() {
			_ = syscall.Kill(pid, sig) // the process may have exited
		}
	}
}

// descendants returns the IDs of all descendants of this process, with each parent before its children. The order
// matters for signals: if a shell's child were signaled before the shell, the shell would go on to its next command.
func descendants() (all []int) {
	children := childrenByParent()
	for queue := children[os.Getpid()]; len(queue) > 0; {
		pid := queue[0]
		all = append(all, pid)
		queue = append(queue[1:], children[pid]...)
	}
	return all
}

func childrenByParent() map[int][]int {
	children := map[int][]int{}
	entries, _ := os.ReadDir("/proc") // /proc exists, since os.Executable used it; kill retries after an error
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat") // empty if the process has exited
		// The line begins "PID (NAME) STATE PARENT", and NAME may contain anything.
		var state string
		var parent int
		if _, err := fmt.Sscan(string(stat[bytes.LastIndexByte(stat, ')')+1:]), &state, &parent); err == nil {
			children[parent] = append(children[parent], pid)
		}
	}
	return children
}
