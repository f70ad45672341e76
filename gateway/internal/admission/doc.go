// Package admission limits how much memory, and how many connections, clients may hold in the gateway.
//
// # The pool
//
// Connections, calls, requests and responses are all charged to one memory pool, whose capacity comes from Memory
// (pool.go). One rule decides which connection gets more: the more a connection already holds, the more of the pool it
// must leave free. In addition to the pool, there is a small reserve for connections that hold very little.
//
// If something fits into neither, the package first ends stalled uploads (upload.go) and measures the memory again. If
// it still does not fit, a response waits, unless it could never fit, and a call or a request is rejected. The response
// to a write that has been applied is charged even if it does not fit.
//
// # The actor
//
// While no response is waiting, handlers charge and release memory on shared counters, and the actor sleeps unless
// memory is getting short. A response that does not fit is queued by the actor, which first serves the Session (one
// connection) that holds least. While memory is short, the actor also evicts clients that do not read their responses
// (evict.go).
//
// No wake-up of the actor is lost. The actor publishes the length of the queue before it reads the counters. A handler
// releases its reservation before it reads that length and ticks the actor. Memory that calls and connections free does
// not tick the actor, and is noticed at the next sample of the capacity or at the next periodic check.
//
// Ticks take no space in the mailbox, and all other senders wait for space. All decisions are made by core, which has
// no clock, goroutine or socket.
package admission
