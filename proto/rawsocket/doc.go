// Package rawsocket reads and writes sockets without telling Go's scheduler.
//
// Go treats every system call as one that may block. In a process that was idle, the call therefore wakes the runtime's
// monitor thread, which costs more than a small read or write itself. A socket of package net never blocks, so the
// monitor has nothing to do for it. Files do block, and must never be used in this way.
//
// A monitor that sleeps preempts nobody. It wakes at the next timer, which in a member is at most a heartbeat away.
package rawsocket
