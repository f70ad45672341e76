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

// commandSharesGroup says whether a signal to the guard's process group reaches the command.
const commandSharesGroup = true

// startTree makes this process adopt the command's orphans, so that all stay its descendants, even after setsid. The
// command remains in the caller's process group, and so can use the terminal.
func startTree(cmd *exec.Cmd) error {
	_ = os.WriteFile("/proc/self/comm", []byte(processName), 0) // the guard works under any name

	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil { // as under qemu-user
		fmt.Fprintf(os.Stderr, "Warning: cannot adopt the command's orphans (%v), so they may outlive the lock\n", err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd.Start()
}

// awaitUnadopted has nothing to wait for, because an orphan is either adopted or cannot be found.
func awaitUnadopted(int) {}

// signalTree signals all descendants of this process but spared, which may be 0.
func signalTree(_, spared int, sig syscall.Signal) {
	for _, pid := range descendants() {
		if pid != spared {
			_ = syscall.Kill(pid, sig) // it may have ended
		}
	}
}

// signalOtherGroups signals the descendants that have left this process's group.
func signalOtherGroups(_ int, sig syscall.Signal) {
	for _, pid := range descendants() {
		if group, err := syscall.Getpgid(pid); err == nil && group != syscall.Getpgrp() {
			_ = syscall.Kill(pid, sig) // it may have ended
		}
	}
}

// descendants lists parents first. If its child were signaled before it, a shell would go on to its next line.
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
	entries, _ := os.ReadDir("/proc") // the guard was found through /proc, and kill tries again
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat") // empty if it has ended
		// The line begins "PID (NAME) STATE PARENT", and NAME may contain anything.
		var state string
		var parent int
		if _, err := fmt.Sscan(string(stat[bytes.LastIndexByte(stat, ')')+1:]), &state, &parent); err == nil {
			children[parent] = append(children[parent], pid)
		}
	}
	return children
}
