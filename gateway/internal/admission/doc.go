// Package admission decides what clients may hold in the gateway: a memory budget, a queue for it, and a deadline for
// whoever holds some. Connections, calls and queued requests are charged to Limits.Bytes, and refused only when that
// or the descriptors are short (limits.go), and after stalled uploads have been ended (upload.go).
//
// # The budget
//
// Every large request and response has a Reservation. The budget is divided into shares, so that calls, stream
// messages, JSON bodies, responses and very large responses cannot starve or deadlock each other. A share grants any
// reservation while it is not full, so it is exceeded by at most one, and no response is too large to be served. The
// last share is a reserve, of which each Session (one connection) gets a little when others have filled a share.
//
// # The actor
//
// While nobody is queued, handlers reserve and release on shared counters and the actor sleeps. A request or response
// that does not fit is queued by the actor, which serves the session that holds least first. A queued request is in
// memory already, though not decoded, so it counts against Limits.Bytes meanwhile. While memory is short, the
// actor also evicts clients that do not read.
//
// The actor publishes the length of a queue before it reads the counters, and a handler updates the counters before it
// reads that length and ticks the actor, so no wake-up is lost. Ticks take no space in the mailbox; all other senders
// wait for space. The decisions are made by core, which has no clock, goroutine or socket.
package admission
