// Package admission decides what clients may hold in the gateway.
//
// # The pool
//
// Connections, calls, requests and responses are all charged to one pool, whose capacity Memory measures (pool.go). One
// rule decides who gets more: the more a connection holds, the more it must leave free. Beside the pool is a small
// reserve for connections that hold very little. What fits neither is refused, except for a response, which waits.
// Before that, stalled uploads are ended (upload.go) and the memory is measured again.
//
// # The actor
//
// While nobody is queued, handlers charge and release on shared counters and the actor sleeps. A response that does not
// fit is queued by the actor, which serves the Session (one connection) that holds least first. While memory is short,
// the actor also evicts clients that do not read (evict.go).
//
// The actor publishes the length of the queue before it reads the counters, and a handler releases a reservation before
// it reads that length and ticks the actor, so no wake-up is lost. What calls and connections free is noticed at the
// next look at the memory, or the next check. Ticks take no space in the mailbox; all other senders wait for space. The
// decisions are made by core, which has no clock, goroutine or socket.
package admission
