// Package rawsocket reads and writes sockets with raw system calls, which bypass Go's scheduler.
//
// Go treats every ordinary system call as if it might block. In a process that was idle, such a call therefore wakes
// the runtime's monitor thread (sysmon), which costs more than a small read or write itself. The sockets of package net
// are non-blocking, so the monitor is not needed for them. Operations on files do block, and must never use this
// package.
//
// While the monitor sleeps, it does not preempt long-running goroutines. It wakes when the next timer fires, which in a
// member is at most one heartbeat interval away.
package rawsocket
